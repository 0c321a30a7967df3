package voting

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A holds the lock on all servers, and B has used them before. The first client that notices the
// wrong clock takes the server's vote for all clients.
func TestAWrongClockCostsAVoteForAGuardAndNoLock(t *testing.T) {
	wrongs := map[string]func(s *servers.Server){
		"an hour ahead":  func(s *servers.Server) { s.StepClock(time.Hour) },
		"an hour behind": func(s *servers.Server) { s.StepClock(-time.Hour) },
		"20 ms ahead":    func(s *servers.Server) { s.StepClock(20 * time.Millisecond) },
		"8 % fast":       func(s *servers.Server) { s.ClockRate(0.08) },
	}
	for name, wrong := range wrongs {
		t.Run(name, func(t *testing.T) { costsAVote(t, name, wrong) })
	}
}

func costsAVote(t *testing.T, name string, wrong func(s *servers.Server)) {
	r, busy := NewRig(t, Clocks, Timed), timing.Sensitive(t)
	isRate := strings.Contains(name, "%")
	var seen scenario.Recorder // of every pool, for any of them may be the first to notice
	observe := redlock.WithObserver(seen.Observer())
	ps := []*redlock.Pool{r.SteadyPool(observe), r.SteadyPool(observe)}
	l := MustLock(t, ps[0])
	defer func() { _ = l.Unlock(bg) }()
	r.AwaitOwners(l, 5)

	// 1. The clients notice it, and none counts that server's vote any more.
	began := time.Now()
	wrong(r.Server(1))
	Eventually(t, name+" is noticed", func() error { return Is(strings.Contains(marker(r.Server(1)), " nonce=")) })
	if isRate {
		r.Server(1).ClockRate(0)
	}
	ps = append(ps, r.Guarded(r.URLs(), observe))
	for _, p := range ps {
		if granted(t, r, p, "b")[1] && time.Since(began) < Guard {
			// A pool that distrusts its own clock asks no node, so none has refused.
			_, err := p.TryLock(bg, "b")
			require.ErrorContains(t, err, "our own clock was wrong", "%s: it is counted on", name)
			busy.Fatalf("%s: no other node answered in time: %v", name, err)
		}
	}

	// 2. The vote is missing for a guard. The rival does not get in, whether that server has
	// forgotten the lock or not.
	heals(t, r, 1, began, func() {
		_, err := ps[1].TryLock(bg, "a")
		require.False(t, err == nil && l.Valid(), "%s: two owners", name)
		require.ErrorIs(ifSlowClocks(t, err), err, redlock.ErrHeld, name)
		Succeeds(t, l.Err())
	})

	// 3. After that, everything is as before.
	AwaitVotes(t, ps[0], All...)
	AwaitVotes(t, ps[1], All...)
	Until(t, "the margin is restored", func() bool { return l.Margin() == 2 })
	err := l.Unlock(bg)
	assert.NoError(IfSlow(t, err), err)
	require.NotEmpty(t, seen.Of("clock_stepped"), name)
	for _, ev := range seen.Of("clock_stepped") {
		// A pool blames its own clock if the other nodes do not answer in time.
		if assert.NotEmpty(busy, ev.Node, name) {
			require.Equal(t, r.Server(1).Addr(), ev.Node, "%s: an honest clock is blamed", name)
		}
	}
}

// ifSlowClocks is IfSlow for an acquire after a clock step. A pool blames its own clock if the
// other nodes do not answer in time.
func ifSlowClocks(t *testing.T, err error) testing.TB {
	if err != nil && strings.Contains(err.Error(), "our own clock was wrong") {
		return timing.Sensitive(t)
	}
	return IfSlow(t, err)
}

// By the server's own clock, the guard is over at once.
func TestAClockSetForwardDoesNotEndTheGuard(t *testing.T) {
	r := NewRig(t, Clocks)
	p := r.SteadyPool()
	forgets(t, r, 2, func(s *servers.Server) {
		s.Restart()
		s.StepClock(2 * Guard)
	}, func() { require.False(t, granted(t, r, p, "b")[2] && !steady(r.Server(2))) })
	AwaitVotes(t, p, All...)
}

// A machine may be paused together with its clocks. To that machine, all servers then seem to have
// been set forward by the same time.
func TestClocksThatStepAlikeMeanThatOursIsWrong(t *testing.T) {
	const ttl, pause = 1200 * time.Millisecond, 300 * time.Millisecond
	const back = -3 * time.Second // one step back of up to 2 s is forgiven
	for _, jump := range []time.Duration{pause, back} {
		t.Run(jump.String(), func(t *testing.T) {
			r := NewRig(t, Clocks, Timed)
			var seen scenario.Recorder
			p := r.SteadyPool(redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl), redlock.WithObserver(seen.Observer()),
				redlock.WithRetry(10*time.Millisecond, 50*time.Millisecond))
			kept := MustLock(t, p)
			leased := MustAcquire(t, p, "leased", redlock.WithLease(ttl))
			r.AwaitOwners(kept, 5)
			r.AwaitOwners(leased, 5)
			until := Deadline(leased, time.Time{})

			r.Step(jump, All...)
			Soon(t, ttl/3+NodeTimeout+2*Slack, "it is noticed", func() error { return Is(len(seen.Of("clock_stepped")) > 0) })
			noticed := seen.Of("clock_stepped")[0].Time
			require.Empty(t, seen.Of("clock_stepped")[0].Node, "ours, and nobody else's")
			earlier := until.Sub(Deadline(leased, time.Time{}))
			require.GreaterOrEqual(t, earlier, max(0, jump)-10*time.Millisecond, "%v: its deadline is earlier", jump)
			assert.LessOrEqual(timing.Sensitive(t), earlier, max(0, jump)+50*time.Millisecond, "%v: by no more than that and the round trips", jump)
			_, err := p.TryLock(bg, "b")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "our own clock was wrong: no new lock for another")
			l := MustAcquire(t, p, "b")
			require.GreaterOrEqual(t, time.Since(noticed), ttl-2*Slack, "%v: not for a guard", jump)
			require.NoError(t, l.Unlock(bg))
			require.ErrorIs(t, leased.Err(), redlock.ErrLost)
			Succeeds(t, kept.Err())
			for i := range r.Len() {
				require.True(t, steady(r.Server(i)), "nobody is marked")
			}
			require.NoError(t, kept.Unlock(bg))
			// There are two events, if the servers were not all set at the same moment.
			for _, ev := range seen.Of("clock_stepped") {
				require.Empty(t, ev.Node)
			}
		})
	}
}

// distantPool returns a pool with default settings whose nodes answer after the given delay and up
// to 20 ms more, and their names.
func distantPool(t *testing.T, r *Rig, delay time.Duration, seen *scenario.Recorder) (p *redlock.Pool, nodes []string) {
	proxies, urls := r.BehindProxies()
	for i, proxy := range proxies {
		proxy.Delay(delay)
		proxy.Jitter(20*time.Millisecond, uint64(i))
		nodes = append(nodes, proxy.Addr())
	}
	p, err := redlock.Open(urls, redlock.WithObserver(seen.Observer()))
	require.NoError(t, err)
	r.AtEnd(func() { _ = p.Close() })
	for range 2 { // so each clock has been read after all nodes were connected
		AwaitVotes(t, p, All...)
	}
	return p, nodes
}

func TestADistantMajorityThatStepsMakesNoSecondOwner(t *testing.T) {
	r := NewRig(t, Timed, Clocks)
	r.Init()
	holder, _ := distantPool(t, r, 70*time.Millisecond, &scenario.Recorder{})
	rival, _ := distantPool(t, r, 70*time.Millisecond, &scenario.Recorder{})
	l := MustLock(t, holder)
	defer func() { _ = l.Unlock(bg) }()
	r.Step(time.Hour, 0, 1, 2)
	time.Sleep(2500 * time.Millisecond)
	_, err := rival.TryLock(bg, "a")
	require.Error(t, err, "the rival got the lock; the holder's is valid: %v", l.Valid())
}

func TestADistantClockThatStepsLosesItsVote(t *testing.T) {
	r := NewRig(t, Timed, Clocks)
	r.Init()
	var seen scenario.Recorder
	p, nodes := distantPool(t, r, 150*time.Millisecond, &seen)
	r.Step(time.Minute, 1)
	Soon(t, time.Second+8*NodeTimeout, "it is noticed", func() error { return Is(strings.Contains(marker(r.Server(1)), " nonce=")) })
	l, err := p.TryLock(bg, "a")
	require.NoError(ifSlowClocks(t, err), err)
	err = l.Unlock(bg)
	assert.NoError(IfSlow(t, err), err)
	require.Len(t, seen.Of("clock_stepped"), 1)
	require.Equal(t, nodes[1], seen.Of("clock_stepped")[0].Node)
}

// An error within the allowed 1 % costs nothing, and Stats shows it.
func TestStatsShowHowAClockIsOffAndHowFastItRuns(t *testing.T) {
	const off, share = 10 * time.Second, 0.005
	r := NewRig(t, Timed, Clocks)
	r.Step(off, 3)
	r.Server(3).ClockRate(share)
	p := r.SteadyPool()
	Eventually(t, "the rates are known", func() error {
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
			at, rate = off, share
		}
		c := n.Clock
		require.InDelta(t, rate, c.Rate, c.RateBound+0.0005, "server %d: %+v", i, c)
		require.InDelta(t, at.Seconds(), c.Offset.Seconds(), c.Bound.Seconds()+0.1, "server %d: %+v", i, c)
		require.True(t, n.Votes)
	}
	OnTime(t, p.Stats().Nodes[3].Clock.Bound, Slack, "the uncertainty of the offset")
}

// Three pools pass one lock around, on servers whose clocks are a minute apart. Meanwhile the
// servers restart and are flushed, one after the other, each a guard after the last.
func TestFencesRiseOverClocksThatAreAMinuteApart(t *testing.T) {
	r := NewRig(t, Slow, Clocks)
	for i := range r.Len() {
		r.Step(time.Duration(i-2)*15*time.Second, i)
	}
	ps := []*redlock.Pool{r.SteadyPool(), r.SteadyPool(), r.SteadyPool()}
	var fence uint64
	handovers := 0
	over := func() {
		p := ps[handovers%len(ps)]
		l := MustLock(t, p)
		require.Greater(t, l.Fence(), fence, "handover %d", handovers)
		fence = l.Fence()
		require.NoError(t, l.Unlock(bg))
		handovers++
	}
	for i, forget := range map[int]func(s *servers.Server){4: (*servers.Server).Restart, 0: flush(t), 3: (*servers.Server).Restart} {
		forgets(t, r, i, forget, over)
		votesWithout(t, r, ps[0])
	}
	for handovers <= 200 { // on a busy machine
		over()
	}
}
