package integration_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHeldLockKeepsRivalsOut(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = time.Second
		p, rival := r.pool(redlock.WithTTL(ttl)), r.pool(redlock.WithTTL(ttl))
		l := mustLock(t, p)
		ctx, cancel := context.WithTimeout(bg, 5*ttl)
		defer cancel()
		for ctx.Err() == nil {
			_, err := rival.TryLock(bg, "a")
			require.ErrorIs(ifSlow(t, err), err, redlock.ErrHeld)
		}
		assert.Greater(timing.Sensitive(t), rival.Stats().Denied, uint64(100))
		require.True(t, l.Valid())
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, unlocked(rival.TryLock(bg, "a")))
	})
}

func TestALossIsToldBeforeAnotherCanOwnIt(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = time.Second
		proxies, urls := r.behindProxies()
		p, rival := r.poolOf(urls, redlock.WithTTL(ttl)), r.pool(redlock.WithTTL(ttl))
		warm(t, p)
		for range 3 {
			l := mustLock(t, p)
			renewals(t, p, 1)
			for _, proxy := range proxies { // its holder alone is cut off
				proxy.BlackHole(true)
			}
			other := mustLock(t, rival, redlock.WithRetry(time.Millisecond, 2*time.Millisecond))
			require.False(t, l.Valid(), "two valid locks")
			select {
			case <-l.Lost():
			case <-time.After(slack):
				timing.Sensitive(t).Error("the loss is not told")
			}
			for _, proxy := range proxies {
				proxy.BlackHole(false)
			}
			require.NoError(t, other.Unlock(bg))
			warm(t, p)
		}
	})
}

func TestAFrozenMajorityIsALossByTheDeadline(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		var rec scenario.Recorder
		p := r.pool(redlock.WithTTL(1500*time.Millisecond), redlock.WithObserver(rec.Observer()))
		l := mustLock(t, p)
		ctx := l.Context()
		renewals(t, p, 1)
		r.freeze(majority...)
		late := awaitLoss(t, l)
		t.Log("the loss was told after the deadline by", late)
		assert.Less(timing.Sensitive(t), late, slack, "what a busy machine takes to run a goroutine; the library itself is in time")
		eventually(t, slack, "its ctx has ended", func() error { return is(ctx.Err() != nil) })
		for _, err := range []error{l.Err(), context.Cause(ctx)} {
			scenario.RequireLost(t, err, redlock.LossSilence)
			why := scenario.NodeReasons(t, err)
			for _, i := range majority {
				require.Contains(t, why[r.Server(i).Addr()], "no answer within 250ms")
			}
		}

		r.thaw(majority...)
		again := mustLock(t, p)
		require.False(t, l.Valid())
		require.ErrorIs(t, l.Unlock(bg), redlock.ErrLost)
		require.True(t, again.Valid())
		require.NoError(t, again.Unlock(bg))
		require.Len(t, rec.Of("lost"), 1)
	})
}

func TestKeysGoneOnAMajorityAreALossAtTheNextRenewal(t *testing.T) {
	runScenario(t, scenario.KeysDeletedOnMajority)
}

func TestOneFailedRenewalRoundLosesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		var rec scenario.Recorder
		p := r.pool(redlock.WithTTL(3*time.Second), redlock.WithObserver(rec.Observer()))
		l := mustLock(t, p)
		renewals(t, p, 1)
		r.freeze(all...)
		eventually(t, 2*time.Second, "a renewal fails", func() error { return is(len(rec.Of("renewal_failed")) > 0) })
		r.thaw(all...)
		require.Contains(t, rec.Of("renewal_failed")[0].Err.Error(), "no answer within 250ms")
		renewals(t, p, 2)
		require.True(t, l.Valid())
		require.Empty(t, rec.Of("lost"))
		require.NoError(t, l.Unlock(bg))
	})
}

// Without a guard, refills alone keep the lock. TestARollingRestartSlowerThanTheGuardLosesNothing has one.
func TestNodesThatForgetOneAfterTheOtherAreHealed(t *testing.T) {
	for name, forget := range map[string]func(s *servers.Server){
		"flushed":   func(s *servers.Server) { _ = s.Client().FlushAll(bg) },
		"restarted": (*servers.Server).Restart,
	} {
		subtest(t, name, onEvery, func(t *testing.T, r *rig) {
			const ttl = 1500 * time.Millisecond
			p := r.pool(redlock.WithTTL(ttl), redlock.WithRestartGuard(0))
			l := mustLock(t, p)
			rival := r.pool(redlock.WithTTL(ttl), redlock.WithRestartGuard(0))
			r.owned(l, 5, nodeTimeout+slack)
			for i := range r.Len() {
				forget(r.Server(i))
				requireHeld(t, rival, "a")
				eventually(t, ttl/2+2*nodeTimeout, "it is healed", func() error {
					return is(r.owners("lock:a", l.Token()) == 5 && l.Margin() == 2)
				})
				renewals(t, p, 2)
			}
			require.True(t, l.Valid())
			require.Zero(t, p.Stats().Lost)
			require.GreaterOrEqual(t, p.Stats().Refilled, uint64(5))
			require.NoError(t, l.Unlock(bg))
		})
	}
}

func TestMaxHoldEndsALock(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const limit, ttl = 1500 * time.Millisecond, time.Second
		p, rival := r.pool(redlock.WithTTL(ttl)), r.pool()
		start := time.Now()
		l := mustLock(t, p, redlock.WithMaxHold(limit))
		acquired := time.Now()
		renewals(t, p, 2)
		require.NoError(timing.Sensitive(t), l.Extend(bg))
		require.False(t, l.ValidUntil().After(acquired.Add(limit+accuracy)), "Extend does not pass it")
		late := awaitLoss(t, l)
		assert.Less(timing.Sensitive(t), late, slack)
		require.GreaterOrEqual(t, time.Since(start), limit-slack)
		assert.LessOrEqual(timing.Sensitive(t), time.Since(start), limit+slack)
		scenario.RequireLost(t, l.Err(), redlock.LossMaxHold)
		within(t, ttl, "free again", func() {
			l, err := rival.Lock(bg, "a")
			require.NoError(t, err)
			require.NoError(t, l.Unlock(bg))
		})
	})
}

func TestAPanicInDoReleasesAndGoesOn(t *testing.T) { runScenario(t, scenario.PanicInDo) }

func TestDoEndsItsCtxOnLoss(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool(redlock.WithTTL(time.Second))
		err := p.Do(bg, "a", func(ctx context.Context) error {
			r.freeze(majority...)
			require.Eventually(t, func() bool { return ctx.Err() != nil }, patience, time.Millisecond, "the work goes on without its lock")
			return context.Cause(ctx)
		})
		scenario.RequireLost(t, err, redlock.LossSilence)
	})
}

func TestASlowObserverDelaysNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		block := make(chan struct{})
		wait := func(redlock.Event) { <-block }
		p := r.pool(redlock.WithTTL(time.Second), redlock.WithObserver(redlock.Observer{Acquired: wait, Renewed: wait, Released: wait}))
		defer close(block)
		l := mustLock(t, p)
		eventually(t, patience, "more events than anybody keeps", func() error {
			err := unlocked(p.Lock(bg, "b"))
			for range 100 {
				_ = unlocked(p.TryLock(bg, "b"))
			}
			if err == nil && p.Stats().EventsDropped == 0 {
				err = errNotYet
			}
			return err
		})
		renewals(t, p, 6)
		require.True(t, l.Valid())
		require.NotZero(t, p.Stats().EventsDropped)
		require.NoError(t, l.Unlock(bg))
	})
}

func TestADeadMinorityLosesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = time.Second
		p := r.pool(redlock.WithTTL(ttl), redlock.WithRestartGuard(guard))
		l := mustLock(t, p)
		r.Server(minority[0]).Kill()
		r.Server(minority[1]).Freeze()
		throughout(t, 3*ttl, func() error {
			if !l.Valid() {
				return fmt.Errorf("lost: %w", l.Err())
			}
			return nil
		})
		require.Zero(t, l.Margin())
		r.Server(minority[0]).Restart()
		r.Server(minority[1]).Thaw()
		r.owned(l, 5, ttl)
		eventually(t, healing, "the margin is restored", func() error { return is(l.Margin() == 2) })
		require.NoError(t, l.Unlock(bg))
	})
}

func TestRenewalsLeaveNothingButCounters(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p := r.pool()
		for _, resources := range [][]string{{"a"}, {"a", "b"}} {
			l, err := p.MultiLock(bg, resources)
			require.NoError(t, err)
			r.owned(l, 5, nodeTimeout)
			for i := range r.Len() {
				fields := r.Server(i).Client().HKeys(bg, "lock:"+stateKey).Val()
				require.NoError(t, l.Extend(bg))
				require.ElementsMatch(t, fields, r.Server(i).Client().HKeys(bg, "lock:"+stateKey).Val())
			}
			require.NoError(t, l.Unlock(bg))
			r.gone()
		}
	})
}
