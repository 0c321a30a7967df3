//go:build linux

// Package network runs pools with default settings on a bad network, beside redsync. Its firewall
// drops single packets, so retransmissions and the resolver's timeouts are real.
//
// Each case has a network namespace of its own, which contains its servers, its DNS server and its
// clients. Both libraries use the same servers at the same time, and make the same calls.
//
// In an outage of servers, such as a pause of writes, our pools run alone and each call is timed.
package network

import (
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/stretchr/testify/require"
)

// libraries gives the order of all pairs in this package.
var libraries = [2]worker.Library{worker.Redlock, worker.Redsync}

// Result is what an event has cost both libraries.
type Result struct {
	Ours, Redsync Cost
	Delay         time.Duration // the most by which a busy machine has delayed a call or a fault
}

// Cost is what an event has cost one library.
type Cost struct {
	Running []Calls // by pool, of those that were connected before the event
	New     []Calls // by pool, of those that were opened during it for one call
	Lost    int     // locks that ended before their Unlock
	Dials   int     // TCP connections that were begun, whether or not a packet arrived

	Outage *OutageCost // nil unless the event is an outage of servers
}

// Play lets an event happen to a set-up. It needs a test of its own, which it runs again in a child
// process; there it does not return. It fails the test if a lock has two owners.
func Play(t *testing.T, setup Setup, e Event) Result {
	return inNamespace(t, func() Result {
		s := startSite(t, setup)
		costs := e.play(t, s)
		if !e.OfServers { // such an outage drops no packet; its effect shows in the nodes' votes
			require.Positive(t, s.firewall.count(dropped)+s.dns.ignoredQueries(), "the event had no effect")
		}
		return Result{costs[0], costs[1], s.delay}
	})
}

// underWorkload returns the play of an event whose faults meet the usual workload, for a time.
func underWorkload(c crowd, lasts time.Duration, faults func(*site)) func(*testing.T, *site) [2]Cost {
	return func(t *testing.T, s *site) (costs [2]Cost) {
		// 1. Connect, on a good network.
		var workloads [2]*workload
		for lib := range libraries {
			workloads[lib] = connect(t, s, c, lib)
		}
		before := s.firewall.dials()

		// 2. Calls and faults.
		s.began = time.Now()
		for _, w := range workloads {
			w.start(lasts)
		}
		faults(s)
		for _, w := range workloads {
			w.calling.Wait()
		}
		after := s.firewall.dials()

		// 3. Give everything back, on a good network again.
		s.firewall.heal()
		var stopping sync.WaitGroup
		for lib, w := range workloads {
			stopping.Go(func() { costs[lib] = w.stop() })
		}
		stopping.Wait()
		for lib, w := range workloads {
			costs[lib].Dials = after[lib] - before[lib]
			require.NoError(t, w.history.CheckExclusive(), libraries[lib])
		}
		return costs
	}
}
