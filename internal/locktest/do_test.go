package locktest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// waysToWork run fn under a lock on "a".
var waysToWork = map[string]func(p *Pool, fn workFunc) error{
	"Do":           func(p *Pool, fn workFunc) error { return p.Do(bg, "a", fn) },
	"Lead":         func(p *Pool, fn workFunc) error { return p.Lead(bg, "a", fn) },
	"minimum hold": func(p *Pool, fn workFunc) error { return p.Do(bg, "a", fn, WithMinHold(2*time.Second)) },
	"Lock.Do": func(p *Pool, fn workFunc) error {
		l, err := p.Lock(bg, "a")
		if err != nil {
			return err
		}
		return l.Do(fn)
	},
	"nested in a plain handle": func(p *Pool, fn workFunc) error {
		l, err := p.Lock(bg, "a")
		if err != nil {
			return err
		}
		return p.Do(l.Context(), "a", fn, WithNested())
	},
	"one of two readers that share a lock": func(p *Pool, fn workFunc) error {
		writer, err := p.Lock(bg, "a")
		if err != nil {
			return err
		}
		time.AfterFunc(time.Millisecond, func() { _ = writer.Unlock(bg) })
		go func() { _, _ = p.RLock(bg, "a") }()
		l, err := p.RLock(bg, "a")
		if err != nil {
			return err
		}
		return l.Do(fn)
	},
}

func TestCloseReleasesNothingUnderRunningWork(t *testing.T) {
	inBubbles(t, waysToWork, func(t *testing.T, _ string, work func(*Pool, workFunc) error) {
		ps := NewPeers(t, 3)
		var r scenario.Recorder
		p, rival := testPool(t, ps, WithObserver(r.Observer())), testPool(t, ps)
		result := resultOf(t, func() error { return work(p, stopsAfter(25*time.Second)) })
		time.Sleep(time.Second)
		began := time.Now()
		require.NoError(t, p.Close())
		require.LessOrEqual(t, time.Since(began), 2*defaultNodeTimeout)
		time.Sleep(24 * time.Second)
		require.ErrorIs(t, unlocked(rival.TryLock(bg, "a")), ErrHeld, "released under running work")
		require.NoError(t, <-result, "it returned before the deadline")
		require.Len(t, r.Of("warning"), 1)
		require.ErrorContains(t, r.Of("warning")[0].Err, "Shutdown")
		time.Sleep(5 * time.Second)
		require.Zero(t, leftovers(ps))
	})
}

func TestCloseReleasesTheLockOfWorkThatStopsInTime(t *testing.T) {
	inBubbles(t, waysToWork, func(t *testing.T, way string, work func(*Pool, workFunc) error) {
		ps := NewPeers(t, 3)
		p := testPool(t, ps, WithLogger(nil))
		result := resultOf(t, func() error { return work(p, stopsAfter(100*time.Millisecond)) })
		time.Sleep(3 * time.Second)
		began := time.Now()
		require.NoError(t, p.Close())
		hasAnotherHandle := way == "nested in a plain handle" || way == "one of two readers that share a lock"
		if hasAnotherHandle {
			require.Equal(t, defaultNodeTimeout, time.Since(began))
		} else {
			require.Equal(t, 100*time.Millisecond, time.Since(began))
		}
		require.Equal(t, hasAnotherHandle, leftovers(ps) > 0)
		require.NoError(t, <-result)
	})
}

func TestWorkThatOutlivesItsDeadlineAfterCloseIsLost(t *testing.T) {
	inBubbles(t, waysToWork, func(t *testing.T, _ string, work func(*Pool, workFunc) error) {
		p := testPool(t, NewPeers(t, 3), WithLogger(nil))
		result := resultOf(t, func() error { return work(p, stopsAfter(defaultTTL)) })
		time.Sleep(time.Second)
		require.NoError(t, p.Close())
		scenario.RequireLost(t, <-result, LossSilence)
	})
}

func TestAMinimumHoldOutlivesACloseUnderWork(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"stops": time.Millisecond, "goes on": time.Second}, func(t *testing.T, _ string, d time.Duration) {
		ps := NewPeers(t, 3)
		p := testPool(t, ps, WithLogger(nil))
		resultOf(t, func() error { return p.Do(bg, "a", stopsAfter(d), WithMinHold(35*time.Second)) })
		time.Sleep(8 * time.Second)
		require.NoError(t, p.Close())
		time.Sleep(26 * time.Second)
		require.Equal(t, 3, leftovers(ps))
	})
}

func TestDoUnlocksAfterTheLastWorkOfItsHandle(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var result <-chan error
		require.NoError(t, testPool(t, ps).Do(bg, "a", func(ctx context.Context) error {
			result = resultOf(t, func() error { return FromContext(ctx).Do(stopsAfter(time.Second)) })
			synctest.Wait()
			return nil
		}))
		require.Equal(t, 3, leftovers(ps), "released under running work")
		require.NoError(t, <-result)
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestALostLockKeepsItsOtherKeysUntilTheLastUnlock(t *testing.T) {
	inBubbles(t, waysToLose, func(t *testing.T, why LossReason, lose func(Peers, *Lock, string)) {
		ps := NewPeers(t, 3)
		p, rival := testPool(t, ps, WithLogger(nil)), testPool(t, ps)
		outer, err := p.MultiLock(bg, []string{"a", "b"}, WithMinHold(time.Hour))
		require.NoError(t, err)
		inner, err := p.Lock(outer.Context(), "b", WithNested())
		require.NoError(t, err)
		time.Sleep(time.Second)
		lose(ps, outer, "a")
		<-outer.Lost()
		require.Zero(t, p.Stats().Held)
		for _, l := range []*Lock{outer, inner} {
			time.Sleep(5 * time.Second)
			require.ErrorIs(t, unlocked(rival.TryLock(bg, "b")), ErrHeld, "released under running work")
			scenario.RequireLost(t, l.Unlock(bg), why)
		}
		synctest.Wait()
		require.NoError(t, unlocked(rival.TryLock(bg, "b")))
		require.Zero(t, p.Stats().Held)
		require.Zero(t, p.Stats().Released)
	})
}

func TestALostLockKeepsItsOtherKeysNoLongerThanItsDeadline(t *testing.T) {
	inBubbles(t, waysToLose, func(t *testing.T, _ LossReason, lose func(Peers, *Lock, string)) {
		ps := NewPeers(t, 3)
		l, err := testPool(t, ps, WithLogger(nil)).MultiLock(bg, []string{"a", "b"})
		require.NoError(t, err)
		deadline := l.ValidUntil()
		time.Sleep(time.Second)
		lose(ps, l, "a")
		require.NoError(t, unlocked(testPool(t, ps).Lock(bg, "b")))
		require.WithinRange(t, time.Now(), deadline, deadline.Add(50*time.Millisecond))
		var lost *LostError
		require.ErrorAs(t, l.Err(), &lost)
		require.Equal(t, deadline, lost.Deadline)
	})
}

func TestCloseReleasesALostLockOnlyAfterItsDeadline(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithLogger(nil))
		silenced := mustAcquire(t, p, "c", WithLease(time.Hour))
		ps.refuse()
		<-silenced.Lost()
		ps.accept()
		revoked, err := p.MultiLock(bg, []string{"a", "b"})
		require.NoError(t, err)
		time.Sleep(time.Second)
		revokeOn(ps, revoked, "a")
		<-revoked.Lost()
		require.NoError(t, p.Close())
		require.Equal(t, 3, owners(ps, "lock:b", revoked.Token()))
		require.Zero(t, owners(ps, "lock:c", silenced.Token()))
	})
}

func TestACallWithinALostLockGetsNoNewOne(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithLogger(nil))
		l := mustLock(t, p, WithLease(time.Second))
		<-l.Lost()
		alive := context.WithoutCancel(l.Context())
		never := func(context.Context) error { t.Error("work ran within a lost lock"); return nil }
		for _, ctx := range []context.Context{alive, l.Context()} {
			scenario.RequireLost(t, p.Do(ctx, "a", never, WithNested()), LossLease)
			scenario.RequireLost(t, p.Lead(ctx, "a", never), LossLease)
			scenario.RequireLost(t, unlocked(p.TryRLock(ctx, "a")), LossLease)
			scenario.RequireLost(t, unlocked(p.MultiLock(ctx, []string{"a", "b"})), LossLease)
		}
		require.NotErrorIs(t, p.Do(l.Context(), "a", never), context.Canceled)
		scenario.RequireLost(t, p.Do(alive, "b", func(ctx context.Context) error { return p.Do(ctx, "a", never) }), LossLease)
		require.NoError(t, p.Do(alive, "b", nothing))
		require.NoError(t, p.Do(Outside(alive), "a", nothing))
	})
}

func TestDoUnlocksAndEndsItsCtxOnLoss(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithTTL(time.Second))
		work := errors.New("work")
		require.ErrorIs(t, p.Do(bg, "a", func(context.Context) error { return work }), work)
		synctest.Wait()
		require.Zero(t, leftovers(ps))

		err := p.Do(bg, "a", func(ctx context.Context) error {
			ps[:3].freeze()
			<-ctx.Done()
			return context.Cause(ctx)
		})
		scenario.RequireLost(t, err, LossSilence)
		ps[:3].thaw()
		time.Sleep(4 * time.Second)
		require.Zero(t, leftovers(ps))

		ctx, cancel := context.WithCancel(bg)
		err = p.Do(ctx, "a", func(ctx context.Context) error {
			cancel()
			<-ctx.Done()
			return ctx.Err()
		})
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, ErrLost)
	})
}

func TestAPanicInDoReleasesAndGoesOn(t *testing.T) { runScenario(t, scenario.PanicInDo) }
