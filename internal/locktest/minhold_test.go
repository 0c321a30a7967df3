package locktest

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/stretchr/testify/require"
)

// Three hosts start the same short job; their clocks differ by 100 ms.
func TestAMinimumHoldRunsAJobOnceThoughHostsStartItApart(t *testing.T) {
	for name, opts := range map[string][]LockOption{
		"renewed":       {WithTTL(time.Second)},
		"a lease":       {WithLease(10 * time.Second)},
		"a limit":       {WithTTL(time.Second), WithMaxHold(10 * time.Second)},
		"a longer TTL":  {WithTTL(10 * time.Second)},
		"equal lengths": {WithTTL(time.Second), WithMaxHold(5 * time.Second)},
	} {
		runOnPeers(t, name, 5, func(t *testing.T, ps Peers) {
			const atLeast = 5 * time.Second
			var events scenario.Recorder
			p := testPool(t, ps, WithObserver(events.Observer()))
			l := mustTryLock(t, p, "a", append(opts, WithMinHold(atLeast))...)
			began := time.Now()
			require.NoError(t, l.Unlock(bg))
			require.Zero(t, time.Since(began))
			require.ErrorIs(t, l.Err(), ErrUnlocked)
			require.False(t, l.Valid())
			for _, other := range []*Pool{testPool(t, ps), testPool(t, ps), p} {
				time.Sleep(100 * time.Millisecond)
				requireHeld(t, other, "a")
			}
			require.Equal(t, 1, p.Stats().Held)

			next := mustLock(t, testPool(t, ps))
			require.InDelta(t, atLeast.Seconds(), time.Since(began).Seconds(), 0.01)
			require.NoError(t, next.Unlock(bg))
			synctest.Wait()
			require.Empty(t, events.Of("lost"))
			require.Equal(t, uint64(1), p.Stats().Released)
		})
	}
}

// Their votes may be split at first, so each must ask again.
func TestHostsThatStartAJobAtTheSameInstantRunItOnce(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		var ran atomic.Int32
		for range 8 {
			var hosts sync.WaitGroup
			for range 4 {
				p := testPool(t, ps)
				hosts.Go(func() {
					ctx := timeout(t, time.Second)
					l, err := p.Lock(ctx, "a", WithMinHold(2*time.Second))
					if err == nil {
						ran.Add(1)
						err = l.Unlock(bg)
						require.NoError(t, err)
						return
					}
					require.ErrorIs(t, err, ErrHeld)
				})
			}
			hosts.Wait()
			require.Equal(t, int32(1), ran.Swap(0))
			time.Sleep(2 * time.Second)
		}
	})
}

func TestALockThatIsHeldForLongerThanItsMinimumIsReleasedAtOnce(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		l := mustLock(t, p, WithMinHold(time.Second))
		time.Sleep(time.Second)
		require.NoError(t, l.Unlock(bg))
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestAClosedPoolKeepsAMinimumForATTLAtMost(t *testing.T) {
	for atLeast, want := range map[time.Duration]time.Duration{3 * time.Second: 3 * time.Second, time.Minute: 4 * time.Second} {
		for _, unlocked := range []bool{true, false} {
			onPeers(t, 5, func(t *testing.T, ps Peers) {
				p := testPool(t, ps, WithTTL(4*time.Second))
				l := mustLock(t, p, WithMinHold(atLeast))
				began := time.Now()
				synctest.Wait() // all nodes have it
				if unlocked {
					require.NoError(t, l.Unlock(bg))
				}
				require.NoError(t, p.Close())
				require.ErrorIs(t, l.Err(), ErrUnlocked)
				require.Less(t, time.Since(began), time.Second)
				mustLock(t, testPool(t, ps))
				took := time.Since(began)
				require.GreaterOrEqual(t, took, want-10*time.Millisecond)
				require.Less(t, took, 4050*time.Millisecond, "a TTL: a node may not have heard of the last renewal")
			})
		}
	}
}

func TestALostLockHasNoMinimumAndItsOperatorIsTold(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		var events scenario.Recorder
		p := testPool(t, ps, WithTTL(time.Second), WithObserver(events.Observer()))
		l := mustLock(t, p, WithMinHold(time.Minute))
		require.NoError(t, l.Unlock(bg))
		ps.flush()
		time.Sleep(time.Second)
		lockAndUnlock(t, testPool(t, ps), "a")
		require.Len(t, events.Of("lost"), 1)
		require.NoError(t, l.Unlock(bg))
	})
}

func TestAMinimumBeyondTheEndIsRefused(t *testing.T) {
	p := testPool(t, NewPeers(t, 5))
	for _, opts := range [][]LockOption{{WithMinHold(0)}, {WithMinHold(-1)}, {WithMinHold(time.Minute), WithMaxHold(time.Second)},
		{WithMinHold(time.Minute), WithLease(time.Second)}} {
		_, err := p.TryLock(bg, "a", opts...)
		require.ErrorContains(t, err, "WithMinHold")
	}
}

// Close ends the ctx of the work, which then unlocks while Close still waits for a node.
func TestWorkThatEndsDuringCloseDoesNotEndItsMinimum(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithQuorum(All))
		l := mustLock(t, p, WithMinHold(time.Minute))
		mustAcquire(t, p, "b")
		synctest.Wait()
		ps[4].SetBlackHole(true)
		unlocked := make(chan error)
		go func() {
			<-l.Context().Done()
			time.Sleep(10 * time.Millisecond)
			unlocked <- l.Unlock(bg)
		}()
		_ = p.Close()
		require.NoError(t, <-unlocked)
		time.Sleep(time.Second)
		require.GreaterOrEqual(t, owners(ps, "lock:a", l.Token()), 4)
	})
}

func TestASecondUnlockAfterAMinimumAsksNobody(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		l := mustLock(t, p, WithMinHold(time.Second))
		require.NoError(t, l.Unlock(bg))
		time.Sleep(900 * time.Millisecond)
		ps.blackHole(true)
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		require.NoError(t, l.Unlock(bg))
		require.Zero(t, time.Since(began))
	})
}
