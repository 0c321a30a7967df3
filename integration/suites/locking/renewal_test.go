package locking

import (
	"context"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestALossIsToldBeforeAnotherCanOwnIt(t *testing.T) {
	r := NewRig(t)
	const ttl = 2 * time.Second
	proxies, urls := r.BehindProxies()
	p, rival := r.PoolOf(urls, redlock.WithTTL(ttl)), r.Pool(redlock.WithTTL(ttl))
	Warm(t, p)
	for _, asks := range []bool{true, false, true} {
		l := MustLock(t, p)
		AwaitRenewals(t, p, 1)
		for _, proxy := range proxies { // its holder alone is cut off
			proxy.BlackHole(true)
		}
		other := MustLock(t, rival, redlock.WithRetry(time.Millisecond, 2*time.Millisecond))
		if asks { // Valid itself reports a loss that it finds; otherwise the watchdog has to
			require.False(t, l.Valid(), "two valid locks")
		}
		Within(t, 0, "the report of the loss", func() { AwaitLoss(t, l) })
		for _, proxy := range proxies {
			proxy.BlackHole(false)
		}
		require.NoError(t, other.Unlock(bg))
		Warm(t, p)
	}
}

func TestAFrozenMajorityIsALossByTheDeadline(t *testing.T) {
	r := NewRig(t, ContainersInCI)
	var rec scenario.Recorder
	p := r.Pool(redlock.WithTTL(3*time.Second), redlock.WithNodeTimeout(500*time.Millisecond), redlock.WithObserver(rec.Observer()))
	l := MustLock(t, p)
	ctx := l.Context()
	AwaitRenewals(t, p, 1)
	r.Freeze(Majority...)
	late := AwaitLoss(t, l)
	t.Log("the loss was told after the deadline by", late)
	OnTime(t, late, Slack, "what a busy machine takes to run a goroutine; the library itself is in time")
	Soon(t, Slack, "its ctx has ended", func() error { return Is(ctx.Err() != nil) })
	for _, err := range []error{l.Err(), context.Cause(ctx)} {
		scenario.RequireLost(t, err, redlock.LossSilence)
		why := scenario.NodeReasons(t, err)
		for _, i := range Majority {
			require.Contains(t, why[r.Server(i).Addr()], "no answer within 500ms")
		}
	}

	r.Thaw(Majority...)
	again := MustLock(t, p)
	require.False(t, l.Valid())
	require.ErrorIs(t, l.Unlock(bg), redlock.ErrLost)
	require.True(t, again.Valid())
	require.NoError(t, again.Unlock(bg))
	Until(t, "the observer is told", func() bool { return len(rec.Of("lost")) > 0 })
	require.Len(t, rec.Of("lost"), 1)
}

func TestADeadMinorityLosesNothing(t *testing.T) {
	r := NewRig(t, ContainersInCI)
	const ttl = 3 * time.Second
	p := r.SteadyPool(redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl))
	l := MustLock(t, p)
	r.Server(Minority[0]).Kill()
	r.Server(Minority[1]).Freeze()
	Throughout(t, 2*ttl, l.Err)
	require.True(t, l.Valid())
	require.Zero(t, l.Margin())
	r.Server(Minority[0]).Restart()
	r.Server(Minority[1]).Thaw()
	r.AwaitOwners(l, 5)
	Soon(t, ttl+2*time.Second, "the margin is restored", func() error { return Is(l.Margin() == 2) })
	require.NoError(t, l.Unlock(bg))
}

func TestRenewalsLeaveNothingButCounters(t *testing.T) {
	r := NewRig(t)
	p := r.Pool()
	for _, resources := range [][]string{{"a"}, {"a", "b"}} {
		l, err := p.MultiLock(bg, resources)
		require.NoError(t, err)
		r.AwaitOwners(l, 5)
		for _, c := range r.Clients() {
			fields := c.HKeys(bg, StateKey).Val()
			require.NoError(t, l.Extend(bg))
			require.ElementsMatch(t, fields, c.HKeys(bg, StateKey).Val())
		}
		require.NoError(t, l.Unlock(bg))
		r.Gone()
	}
}
