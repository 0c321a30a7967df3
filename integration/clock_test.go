package integration_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// clocked are processes whose clocks can be set. Like the fleet they serve the whole run.
var clocked *servers.Set

// onClocks runs a claim on every kind of server whose clock can be set. Afterwards it sets the clocks right.
func onClocks(t *testing.T, claim func(t *testing.T, r *rig)) {
	t.Helper()
	for _, p := range servers.Providers(t) {
		t.Run(string(p), func(t *testing.T) {
			switch p {
			case servers.Containers:
				t.Skip("a container's clock is the machine's")
			case servers.Embedded:
				claim(t, rigOn(t, servers.Start(t, 5, servers.WithProvider(p))).setRight())
			default:
				keeper.TB = t
				if clocked == nil {
					clocked = servers.Start(keeper, 5, servers.WithProvider(p), servers.WithClock())
				}
				claim(t, rigOn(t, clocked).setRight())
			}
		})
	}
}

// setRight makes the clocks be set right once the test's pools are closed.
func (r *rig) setRight() *rig {
	r.last(func() {
		for i := range r.Len() {
			s := r.Server(i)
			r.trueRate(i)
			at, err := s.Client().Time(bg).Result()
			require.NoError(r.t, err)
			s.StepClock(time.Until(at) * -1)
			require.NoError(r.t, s.Client().FlushAll(bg).Err(), "keys that would live for another hour")
		}
	})
	return r
}

func (r *rig) step(d time.Duration, indices ...int) {
	r.each(indices, func(s *servers.Server) { s.StepClock(d) })
}

// A holds the lock on all servers, and B has used them before. The first client that notices the wrong clock takes the
// server's vote for all clients.
func TestAWrongClockCostsAVoteForAGuardAndNoLock(t *testing.T) {
	wrongs := map[string]func(s *servers.Server){
		"an hour ahead":  func(s *servers.Server) { s.StepClock(time.Hour) },
		"an hour behind": func(s *servers.Server) { s.StepClock(-time.Hour) },
		"20 ms ahead":    func(s *servers.Server) { s.StepClock(20 * time.Millisecond) },
		"8 % fast":       func(s *servers.Server) { s.ClockRate(0.08) },
	}
	onClocks(t, func(t *testing.T, r *rig) {
		var seen scenario.Recorder // of every pool, for any of them may be the first to notice
		observe := redlock.WithObserver(seen.Observer())
		for name, wrong := range wrongs {
			if strings.Contains(name, "%") && r.Provider() == servers.Embedded {
				continue // its clock runs at the machine's rate
			}
			r.costsAVote(name, wrong, &seen, observe)
		}
	})
}

func (r *rig) costsAVote(name string, wrong func(s *servers.Server), seen *scenario.Recorder, observe redlock.Option) {
	busy := timing.Sensitive(r.t)
	before := len(seen.Of("clock_stepped"))
	told := func() []redlock.Event { return seen.Of("clock_stepped")[before:] }
	ps := r.ready(2, observe)
	l := mustLock(r.t, ps[0])
	defer func() { _ = l.Unlock(bg) }()
	r.owned(l, 5, slack)

	// 1. The clients notice it, and none counts that server's vote any more.
	began := time.Now()
	wrong(r.Server(1))
	eventually(r.t, patience, name+" is noticed", func() error { return is(strings.Contains(r.marker(1), " nonce=")) })
	r.trueRate(1)
	ps = append(ps, r.guarded(observe))
	for _, p := range ps {
		if r.granted(p, "b")[1] && time.Since(began) < guard {
			// A pool that distrusts its own clock asks no node, so none has refused.
			_, err := p.TryLock(bg, "b")
			require.ErrorContains(r.t, err, "our own clock was wrong", "%s: it is counted on", name)
			busy.Fatalf("%s: no other node answered in time: %v", name, err)
		}
	}

	// 2. The vote is missing for a guard. The rival does not get in, whether that server has forgotten the lock or not.
	r.heals(1, began, func() {
		_, err := ps[1].TryLock(bg, "a")
		require.False(r.t, err == nil && l.Valid(), "%s: two owners", name)
		require.ErrorIs(busy, err, redlock.ErrHeld, name)
		require.NoError(busy, l.Err(), name)
	})

	// 3. After that, everything is as before.
	eventually(r.t, patience, name+" is over", func() error {
		return is(allSteady(ps[0]) == nil && allSteady(ps[1]) == nil && l.Margin() == 2)
	})
	assert.NoError(busy, l.Unlock(bg))
	require.NotEmpty(r.t, told(), name)
	for _, ev := range told() {
		// A pool blames its own clock if the other nodes do not answer in time.
		if assert.NotEmpty(busy, ev.Node, name) {
			require.Equal(r.t, r.Server(1).Addr(), ev.Node, "%s: an honest clock is blamed", name)
		}
	}
}

// trueRate resets the rate of a server's clock, if it can have a wrong one.
func (r *rig) trueRate(i int) {
	if r.Provider() == servers.Processes {
		r.Server(i).ClockRate(0)
	}
}

// By the server's own clock, the guard is over at once.
func TestAClockSetForwardDoesNotEndTheGuard(t *testing.T) {
	onClocks(t, func(t *testing.T, r *rig) {
		p := r.ready(1)[0]
		r.forgets(2, func(s *servers.Server) {
			s.Restart()
			s.StepClock(2 * guard)
		}, func() { require.False(t, r.granted(p, "b")[2] && !r.steady(2)) })
		eventually(t, patience, "every node has a vote", func() error { return allSteady(p) })
	})
}

// A machine may be paused together with its clocks. To that machine, all servers then seem to have been set forward by
// the same time.
func TestClocksThatStepAlikeMeanThatOursIsWrong(t *testing.T) {
	const ttl, pause = 1200 * time.Millisecond, 300 * time.Millisecond
	onClocks(t, func(t *testing.T, r *rig) {
		for _, jump := range []time.Duration{pause, -pause} {
			var seen scenario.Recorder
			p := r.ready(1, redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl), redlock.WithObserver(seen.Observer()),
				redlock.WithRetry(10*time.Millisecond, 50*time.Millisecond))[0]
			kept := mustLock(t, p)
			leased := mustAcquire(t, p, "leased", redlock.WithLease(ttl))
			r.owned(kept, 5, slack)
			r.owned(leased, 5, slack)
			until := deadline(leased)

			r.step(jump, all...)
			eventually(t, ttl/3+nodeTimeout+2*slack, "it is noticed", func() error { return is(len(seen.Of("clock_stepped")) > 0) })
			noticed := time.Now()
			require.Empty(t, seen.Of("clock_stepped")[0].Node, "ours, and nobody else's")
			earlier := until.Sub(deadline(leased))
			require.GreaterOrEqual(t, earlier, max(0, jump)-10*time.Millisecond, "%v: its deadline is earlier", jump)
			assert.LessOrEqual(timing.Sensitive(t), earlier, max(0, jump)+50*time.Millisecond, "%v: by no more than that and the round trips", jump)
			_, err := p.TryLock(bg, "b")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "our own clock was wrong: no new lock for another")
			l := mustAcquire(t, p, "b")
			require.GreaterOrEqual(t, time.Since(noticed), ttl-2*slack, "%v: not for a guard", jump)
			require.NoError(t, l.Unlock(bg))
			require.ErrorIs(t, leased.Err(), redlock.ErrLost)
			require.NoError(timing.Sensitive(t), kept.Err(), "%v", jump)
			for i := range r.Len() {
				require.True(t, r.steady(i), "nobody is marked")
			}
			require.NoError(t, kept.Unlock(bg))
			for _, ev := range seen.Of("clock_stepped") { // two, if the servers were not all set at the same moment
				require.Empty(t, ev.Node)
			}
		}
	})
}

// distantPool returns a pool with default settings whose nodes answer after the given delay and up to 20 ms more, and their names.
func (r *rig) distantPool(delay time.Duration, seen *scenario.Recorder) (p *redlock.Pool, nodes []string) {
	proxies, urls := r.behindProxies()
	for i, proxy := range proxies {
		proxy.Delay(delay)
		proxy.Jitter(20*time.Millisecond, uint64(i))
		nodes = append(nodes, proxy.Addr())
	}
	p, err := redlock.Open(urls, redlock.WithObserver(seen.Observer()))
	require.NoError(r.t, err)
	r.pools = append(r.pools, p)
	for range 2 { // so each clock has been read after all nodes were connected
		eventually(r.t, patience, "every node has a vote", func() error { return allSteady(p) })
	}
	return p, nodes
}

func TestADistantMajorityThatStepsMakesNoSecondOwner(t *testing.T) {
	onClocks(t, func(t *testing.T, r *rig) {
		r.unused()
		holder, _ := r.distantPool(70*time.Millisecond, &scenario.Recorder{})
		rival, _ := r.distantPool(70*time.Millisecond, &scenario.Recorder{})
		l := mustLock(t, holder)
		defer func() { _ = l.Unlock(bg) }()
		r.step(time.Hour, 0, 1, 2)
		time.Sleep(2500 * time.Millisecond)
		_, err := rival.TryLock(bg, "a")
		require.Error(t, err, "the rival got the lock; the holder's is valid: %v", l.Valid())
	})
}

func TestADistantClockThatStepsLosesItsVote(t *testing.T) {
	onClocks(t, func(t *testing.T, r *rig) {
		r.unused()
		var seen scenario.Recorder
		p, nodes := r.distantPool(150*time.Millisecond, &seen)
		r.step(time.Minute, 1)
		eventually(t, time.Second+8*nodeTimeout, "it is noticed", func() error { return is(strings.Contains(r.marker(1), " nonce=")) })
		l, err := p.TryLock(bg, "a")
		require.NoError(timing.Sensitive(t), err)
		assert.NoError(timing.Sensitive(t), l.Unlock(bg))
		require.Len(t, seen.Of("clock_stepped"), 1)
		require.Equal(t, nodes[1], seen.Of("clock_stepped")[0].Node)
	})
}

// An error within the allowed 1 % costs nothing, and Stats shows it.
func TestStatsShowHowAClockIsOffAndHowFastItRuns(t *testing.T) {
	const off, share = 10 * time.Second, 0.005
	onClocks(t, func(t *testing.T, r *rig) {
		r.step(off, 3)
		fast := r.Provider() == servers.Processes
		if fast {
			r.Server(3).ClockRate(share)
		}
		p := r.ready(1, redlock.WithTTL(2*time.Second), redlock.WithRestartGuard(2*time.Second))[0]
		eventually(t, patience, "the rates are known", func() error {
			for i, n := range p.Stats().Nodes {
				if n.Clock.RateBound == 0 || n.Clock.RateBound > share/2 {
					return fmt.Errorf("server %d: %+v", i, n.Clock)
				}
			}
			return nil
		})
		for i, n := range p.Stats().Nodes {
			at, rate := time.Duration(0), 0.0
			if i == 3 {
				at = off
			}
			if i == 3 && fast {
				rate = share
			}
			c := n.Clock
			require.InDelta(t, rate, c.Rate, c.RateBound+0.0005, "server %d: %+v", i, c)
			require.InDelta(t, at.Seconds(), c.Offset.Seconds(), c.Bound.Seconds()+0.1, "server %d: %+v", i, c)
			require.True(t, n.Votes)
		}
		assert.Less(timing.Sensitive(t), p.Stats().Nodes[3].Clock.Bound, slack)
	})
}

// Three pools pass one lock around, on servers whose clocks are a minute apart. Meanwhile the servers restart and are
// flushed, one after the other, each a guard after the last.
func TestFencesRiseOverClocksThatAreAMinuteApart(t *testing.T) {
	onClocks(t, func(t *testing.T, r *rig) {
		for i := range r.Len() {
			r.step(time.Duration(i-2)*15*time.Second, i)
		}
		ps := r.ready(3)
		var fence uint64
		handovers := 0
		over := func() {
			p := ps[handovers%len(ps)]
			l := mustLock(t, p)
			require.Greater(t, l.Fence(), fence, "handover %d", handovers)
			fence = l.Fence()
			require.NoError(t, l.Unlock(bg))
			handovers++
		}
		flush := func(s *servers.Server) { require.NoError(t, s.Client().FlushAll(bg).Err()) }
		for i, forget := range map[int]func(s *servers.Server){4: (*servers.Server).Restart, 0: flush, 3: (*servers.Server).Restart} {
			r.forgets(i, forget, over)
			r.votesWithout(ps[0])
		}
		assert.Greater(timing.Sensitive(t), handovers, 200)
	})
}
