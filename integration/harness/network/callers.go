//go:build linux

package network

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/stretchr/testify/require"
)

const (
	streamEvery = 200 * time.Millisecond // also the lone caller's rest between two calls
	unlockEvery = 3 * time.Second        // of a lock from before the outage
	sampleEvery = 100 * time.Millisecond // of the nodes' votes
	aftermath   = 6 * time.Second        // in which calls go on after the outage
)

// The pools of an outage, by the number in their addresses.
const (
	streamPool = iota // its calls follow a timetable
	lonePool          // its calls follow each other
	otherPools        // these are closed during the outage, and share their addresses
)

// closeAfter has the times of an outage at which a pool that holds a lock is closed.
var closeAfter = []time.Duration{sampleEvery, 2 * time.Second, 5 * time.Second, 20 * time.Second}

// underCallers returns the play of an outage that meets a steady stream of calls and a lone caller.
func underCallers(kind callKind, lasts time.Duration, f fault) func(*testing.T, *site) [2]Cost {
	return func(t *testing.T, s *site) [2]Cost {
		// 1. Connect, and take the locks that are given back during the outage.
		outageUntil := f(t, s)
		c := &callers{t: t, site: s, end: calm + lasts, cost: OutageCost{Calls: map[string]Calls{}}}
		call := kind(c)
		pools := [2]*redlock.Pool{c.connect(streamPool), c.connect(lonePool)}
		var plan []step
		for at := calm + sampleEvery; at < c.end; at += unlockEvery {
			lock := c.hold(pools[streamPool])
			plan = append(plan, step{at, func() { c.unlock(lock) }})
		}
		for _, after := range closeAfter {
			p := c.connect(otherPools)
			c.hold(p)
			plan = append(plan, step{calm + after, func() { c.measure("Close", p.Close) }})
		}

		// 2. Plan the calls, and the samples.
		for n := range int((c.end + aftermath) / streamEvery) {
			plan = append(plan, step{time.Duration(n) * streamEvery, func() {
				call(pools[streamPool], n, func() { c.noteLock(streamPool) })
			}})
		}
		plan = append(plan, step{0, func() {
			for n := 0; time.Since(s.began) < c.end+aftermath; n++ {
				call(pools[lonePool], n, func() { c.noteLock(lonePool) })
				time.Sleep(streamEvery)
			}
		}})
		for at := calm; at < c.end; at += sampleEvery {
			plan = append(plan, step{at, func() { c.sampleVotes(pools) }})
		}

		// 3. Play.
		before := s.firewall.dials()[0]
		s.began = time.Now()
		c.start(plan)
		s.sleepUntil(calm)
		c.countDials(lasts, func() { outageUntil(c.end) })
		c.running.Wait()
		cost := Cost{Lost: c.lost, Dials: s.firewall.dials()[0] - before, Outage: &c.cost}
		for _, calls := range c.cost.Calls {
			cost.Running = append(cost.Running, calls)
		}
		return [2]Cost{cost}
	}
}

// callers is the workload of an outage of servers.
type callers struct {
	t    *testing.T // this group is set by underCallers, then read-only
	site *site
	end  time.Duration // of the outage, as a time of the event

	running sync.WaitGroup // ends with the plan

	mu   sync.Mutex // guards the fields below
	cost OutageCost
	lost int
}

// step is something to do at a time of the event.
type step struct {
	at time.Duration
	do func()
}

// open returns a pool with default settings.
func (c *callers) open(pool int) (*redlock.Pool, error) {
	opts := []redlock.Option{redlock.WithLogger(nil)}
	if c.site.BestEffort {
		opts = append(opts, redlock.WithBestEffort())
	}
	return redlock.Open(c.site.urls(0, pool), opts...)
}

// connect returns a pool once all its nodes vote. The pool is closed when the test ends.
func (c *callers) connect(pool int) *redlock.Pool {
	p, err := c.open(pool)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _ = p.Close() })
	require.NoError(c.t, c.hold(p).Unlock(c.t.Context()), "before the event")
	require.Eventually(c.t, func() bool {
		return !slices.ContainsFunc(p.Stats().Nodes, func(n redlock.NodeStats) bool { return !n.Votes })
	}, callLimit, sampleEvery/10, "a node has no vote before the event")
	return p
}

func (c *callers) hold(p *redlock.Pool) *redlock.Lock {
	lock, err := p.TryLock(c.t.Context(), newResource())
	require.NoError(c.t, err, "before the event")
	return lock
}

func newResource() string { return fmt.Sprint("free-", rand.Uint64()) }

// start returns at once. No step waits for an earlier one.
func (c *callers) start(plan []step) {
	for _, s := range plan {
		c.running.Go(func() {
			if harness.Sleep(c.t.Context(), time.Until(c.site.began.Add(s.at))) {
				c.site.noteDelay(s.at)
				s.do()
			}
		})
	}
}

func (c *callers) unlock(lock *redlock.Lock) {
	c.measure("Unlock", func() error { return lock.Unlock(context.Background()) })
}

// measure makes a call, and records its time and result under a name.
func (c *callers) measure(name string, call func() error) {
	began := time.Now()
	err := call()
	one := ended(began, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cost.Calls[name] = Sum(c.cost.Calls[name], one)
	if errors.Is(err, redlock.ErrLost) {
		c.lost++
	}
}

// noteLock records that a pool has got a lock now.
func (c *callers) noteLock(pool int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if after := time.Since(c.site.began) - c.end; after > 0 && c.cost.FirstLock[pool] == 0 {
		c.cost.FirstLock[pool] = after
	}
}

func (c *callers) sampleVotes(pools [2]*redlock.Pool) {
	for pool, p := range pools {
		faulty := p.Stats().Nodes[:c.site.Faulty]
		at := time.Since(c.site.began)
		if at < c.end && slices.ContainsFunc(faulty, func(n redlock.NodeStats) bool { return n.Votes }) {
			c.mu.Lock()
			c.cost.Voted[pool] = append(c.cost.Voted[pool], at-calm)
			c.mu.Unlock()
		}
	}
}

// countDials records the highest rate at which a pool dials a faulty server during the outage.
func (c *callers) countDials(lasts time.Duration, outage func()) {
	before := c.site.firewall.dialsByAddress()
	outage()
	after := c.site.firewall.dialsByAddress()
	c.mu.Lock()
	defer c.mu.Unlock()
	for pool := range otherPools {
		for server := range c.site.Faulty {
			to := address(0, pool, server)
			rate := float64(after[to]-before[to]) / lasts.Minutes()
			c.cost.DialsPerMinute[pool] = max(c.cost.DialsPerMinute[pool], rate)
		}
	}
}
