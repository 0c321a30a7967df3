package locktest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// ending returns the one event in which a call ended since the last look.
func ending(t *testing.T, r *scenario.Recorder) Event {
	t.Helper()
	synctest.Wait()
	all := append(r.Of("acquired"), r.Of("gave_up")...)
	r.Reset()
	require.Len(t, all, 1)
	return all[0]
}

type testKey struct{}

func TestEachCallThatAcquiresEndsInOneEventWithItsCtx(t *testing.T) {
	for name, call := range acquiring {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			var r scenario.Recorder
			p, rival := testPool(t, ps, WithObserver(r.Observer())), testPool(t, ps, WithLabel("rival"))
			ctx, cancel := context.WithTimeout(context.WithValue(bg, testKey{}, name), time.Second)
			defer cancel()
			require.NoError(t, call(ctx, p))
			e := ending(t, &r)
			require.Equal(t, "acquired", e.Name)
			require.NotNil(t, e.Context)
			require.Equal(t, name, e.Context.Value(testKey{}))

			mustLock(t, rival)
			start := time.Now()
			err := call(ctx, p)
			require.ErrorIs(t, err, ErrHeld)
			e = ending(t, &r)
			require.Equal(t, "gave_up", e.Name)
			require.Equal(t, name, e.Context.Value(testKey{}))
			require.Equal(t, err.Error(), e.Err.Error())
			require.Equal(t, "rival", e.Holder.Label)
			require.Equal(t, time.Since(start), e.Wait)
		})
	}
}

func TestACallThatNeverGotItsTurnEndsInOneEvent(t *testing.T) {
	for name, c := range map[string]struct {
		want error
		end  func(p *Pool, ps Peers, cancel func())
	}{
		"the ctx is cancelled": {context.Canceled, func(_ *Pool, _ Peers, cancel func()) { cancel() }},
		"the pool is closed":   {ErrClosed, func(p *Pool, _ Peers, _ func()) { _ = p.Close() }},
		"the nodes fall silent": {ErrNoQuorum, func(_ *Pool, ps Peers, cancel func()) {
			ps.freeze()
			time.Sleep(time.Minute) // the rival's lock may have run out by now, but nobody can know
			cancel()
		}},
	} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			var r scenario.Recorder
			p := testPool(t, ps, WithObserver(r.Observer()))
			mustLock(t, testPool(t, ps))
			ctx, cancel := context.WithCancel(bg)
			defer cancel()
			failed := make(chan error)
			go func() { failed <- unlocked(p.Lock(ctx, "a")) }()
			time.Sleep(time.Second)
			require.Empty(t, r.Of("gave_up"))
			go c.end(p, ps, cancel)
			require.ErrorIs(t, <-failed, c.want)
			e := ending(t, &r)
			require.ErrorIs(t, e.Err, c.want)
			require.GreaterOrEqual(t, e.Wait, time.Second)
		})
	}
}

func TestACallThatIsTurnedAwayEndsInOneEvent(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var r scenario.Recorder
		p := testPool(t, ps, WithObserver(r.Observer()), WithMaxWaiters(1))
		held := mustLock(t, p)
		require.Equal(t, "acquired", ending(t, &r).Name)

		// 1. It would wait for itself.
		require.ErrorIs(t, unlocked(p.Lock(held.Context(), "a")), ErrWithin)
		require.ErrorIs(t, ending(t, &r).Err, ErrWithin)

		// 2. Its ctx has ended.
		ended, cancel := context.WithCancel(bg)
		cancel()
		require.ErrorIs(t, unlocked(p.Lock(ended, "a")), context.Canceled)
		require.ErrorIs(t, ending(t, &r).Err, context.Canceled)

		// 3. Another call waits already.
		waits := make(chan error)
		go func() { waits <- unlocked(p.Lock(bg, "a")) }()
		synctest.Wait()
		require.ErrorIs(t, unlocked(p.Lock(bg, "a")), ErrTooManyWaiters)
		require.ErrorIs(t, ending(t, &r).Err, ErrTooManyWaiters)

		require.NoError(t, held.Unlock(bg))
		require.NoError(t, <-waits)
		require.Equal(t, "acquired", ending(t, &r).Name)
	})
}

func TestEachHandleOfOneLockHasItsEvent(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var r scenario.Recorder
		p := testPool(t, ps, WithObserver(r.Observer()))

		// 1. Nested handles.
		outer := mustLock(t, p)
		require.Equal(t, "acquired", ending(t, &r).Name)
		inner, err := p.Lock(outer.Context(), "a", WithNested())
		require.NoError(t, err)
		e := ending(t, &r)
		require.Equal(t, "acquired", e.Name)
		require.Same(t, outer, FromContext(e.Context))

		// 2. Readers that wait together.
		read := make(chan error)
		for range 3 {
			go func() { read <- unlocked(p.RLock(bg, "a")) }()
		}
		synctest.Wait()
		require.NoError(t, inner.Unlock(bg))
		require.NoError(t, outer.Unlock(bg))
		for range 3 {
			require.NoError(t, <-read)
		}
		synctest.Wait()
		require.Len(t, r.Of("acquired"), 3)
		require.Empty(t, r.Of("gave_up"))
		require.EqualValues(t, 5, p.Stats().Acquired)
	})
}

func TestAdoptEndsInOneEvent(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var r scenario.Recorder
		giver, p := testPool(t, ps), testPool(t, ps, WithObserver(r.Observer()))
		handoff := mustHandOff(t, mustLock(t, giver), time.Minute)
		require.NoError(t, unlocked(p.Adopt(bg, handoff)))
		require.Equal(t, "acquired", ending(t, &r).Name)
		require.ErrorIs(t, unlocked(p.Adopt(bg, handoff)), ErrHandoffSpent)
		require.ErrorIs(t, ending(t, &r).Err, ErrHandoffSpent)
	})
}

func TestALockThatWasWaitedForSaysWhoHadIt(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		var r scenario.Recorder
		p, rival := testPool(t, ps, WithObserver(r.Observer())), testPool(t, ps, WithLabel("rival"))
		held := mustLock(t, rival)
		time.AfterFunc(3*time.Second, func() { _ = held.Unlock(bg) })
		mustLock(t, p)
		e := ending(t, &r)
		require.NotNil(t, e.Holder)
		require.Equal(t, "rival", e.Holder.Label)
		require.InDelta(t, 3, e.Wait.Seconds(), 0.1)
	})
}

func TestStatsCountTheLocksThatANodeLacks(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		mustLock(t, p)
		time.Sleep(time.Second)
		require.Zero(t, p.Stats().Degraded)
		ps[0].Freeze()
		time.Sleep(time.Minute)
		require.Equal(t, 1, p.Stats().Degraded)
		ps[0].Thaw()
		time.Sleep(time.Minute)
		require.Zero(t, p.Stats().Degraded)
	})
}

// A renewal is the first to find the connection cut, and waits to be sent again while the node is
// given up.
func TestALostNodeIsReportedBeforeTheLocksThatItDegrades(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		told := make(chan string, 8)
		tell := func(e Event) { told <- e.Name }
		l := mustLock(t, warmPool(t, ps, WithObserver(Observer{NodeLost: tell, Degraded: tell})))
		synctest.Wait()
		ps[4:].refuse()
		require.NoError(t, l.Extend(bg))
		require.Equal(t, []string{"node_lost", "degraded"}, []string{<-told, <-told})
	})
}
