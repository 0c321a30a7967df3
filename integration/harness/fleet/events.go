package fleet

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// Event is something that all pools of a fleet meet at the same instant.
type Event struct {
	Name string

	// inject returns when the fault is to end, with the repairs that end it. A repair waits for its
	// server's answer, which the fleet may delay, so the time to recover begins before the repairs.
	inject   func(testing.TB, *Site) (repairs []func())
	newPools bool          // the pools start with the event
	noVote   time.Duration // for which a needed node may have no vote afterwards
}

var (
	// StartTogether opens all pools, and each takes a lock at once.
	StartTogether = Event{Name: "start", newPools: true, inject: noFault}
	// KillClients closes all connections of clients to the masters.
	KillClients = Event{Name: "client-kill", inject: killClients}
	// Failover kills the first master, and ends with a promotion. It must be a site's last event.
	Failover = Event{Name: "failover", inject: failOver, noVote: harness.Defaults.Wait()}
)

// Stall freezes all masters for d.
func Stall(d time.Duration) Event {
	return Event{Name: fmt.Sprint("stall-", d), inject: func(_ testing.TB, s *Site) []func() {
		return freeze(s.masters, d)
	}}
}

// StallOne freezes the first master for d.
func StallOne(d time.Duration) Event {
	return Event{Name: fmt.Sprint("stall-one-", d), inject: func(_ testing.TB, s *Site) []func() {
		return freeze(s.masters[:1], d)
	}}
}

// Restart kills the first master, and starts it empty after d.
func Restart(d time.Duration) Event {
	return Event{Name: fmt.Sprint("restart-", d), inject: func(t testing.TB, s *Site) []func() {
		s.kill(t, s.masters[0])
		time.Sleep(d)
		return []func(){s.masters[0].Restart}
	}}
}

func noFault(testing.TB, *Site) []func() { return nil }

func killClients(t testing.TB, s *Site) []func() {
	for _, m := range s.masters {
		for _, kind := range []string{"pubsub", "normal"} {
			require.NoError(t, m.Client().ClientKillByFilter(t.Context(), "TYPE", kind).Err())
		}
	}
	return nil
}

func failOver(t testing.TB, s *Site) []func() {
	s.kill(t, s.masters[0])
	require.NoError(t, harness.Poll(2*time.Minute, func() error {
		for _, r := range s.replicas {
			info, err := r.Replication()
			if err == nil && info["role"] == "master" {
				return nil
			}
		}
		return errors.New("no replica was promoted")
	}))
	return nil
}

func freeze(all []*servers.Server, d time.Duration) (repairs []func()) {
	for _, s := range all {
		s.Freeze()
		repairs = append(repairs, s.Thaw)
	}
	time.Sleep(d)
	return repairs
}
