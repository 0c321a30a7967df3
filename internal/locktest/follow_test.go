package locktest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAFollowerStartsWhenTheHolderUnlocks(t *testing.T) {
	for name, further := range map[string][2][]string{
		"one key": {}, "several keys": {{"0", "b", "c"}, {"c", "d"}}, "one after several": {{"b"}, nil}, "several after one": {nil, {"b"}},
	} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			first, follower := c.add(bg, further[0]), c.add(bg, further[1])
			holder := c.start(first)
			require.Equal(t, 3, owners(ps, "lock:a", holder.Token()))
			require.Zero(t, follower.after(t, holder))

			synctest.Wait()
			l := follower.lock
			require.Greater(t, l.Fence(), holder.Fence())
			for _, resource := range l.Resources() {
				require.Equal(t, 3, owners(ps, "lock:"+resource, l.Token()))
			}
			require.Equal(t, 3*len(l.Resources()), leftovers(ps), "the holder's other keys stay")
			time.Sleep(2 * defaultTTL)
			c.finish(l)
		})
	}
}

func TestAFollowerNeedsOnlyItsOwnRoundBehindShortWork(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		first, follower := c.add(bg, nil), c.add(bg, nil)
		unlocked := resultOf(t, func() error { return c.first.Unlock(bg) })
		holder := first.await(t)
		time.Sleep(followTrip / 2)
		require.Equal(t, followTrip/2, follower.after(t, holder))
		require.NoError(t, <-unlocked)
		c.finish(follower.lock)
	})
}

func TestOnlyPlainLocksWithEqualTTLsFollowEachOther(t *testing.T) {
	for name, opt := range map[string]LockOption{
		"a shorter TTL": WithTTL(defaultTTL / 2), "fair": WithFair(), "a lease": WithLease(defaultTTL), "a minimum hold": WithMinHold(time.Second),
	} {
		for role, opts := range map[string][2][]LockOption{"holder": {{opt}, nil}, "follower": {nil, {opt}}} {
			runOnPeers(t, role+" with "+name, 3, func(t *testing.T, ps Peers) {
				c := newChain(t, ps)
				wait := WithMaxWait(time.Minute)
				first, next := c.add(bg, nil, append(opts[0], wait)...), c.add(bg, []string{"b"}, append(opts[1], wait)...)
				holder := c.start(first)
				require.Equal(t, 3, leftovers(ps), "the next call has taken its other key")
				require.Positive(t, next.after(t, holder))
				c.finish(next.lock)
			})
		}
	}
}

func TestAFollowerFreesItsOtherKeysBehindLongWork(t *testing.T) {
	for ttl, waits := range map[time.Duration]time.Duration{defaultTTL: 16 * followTrip, 100 * time.Millisecond: 10 * time.Millisecond} {
		runOnPeers(t, ttl.String(), 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			first, follower := c.add(bg, nil, WithTTL(ttl)), c.add(bg, []string{"b"}, WithTTL(ttl))
			holder := c.start(first)
			require.Equal(t, 6, leftovers(ps))
			time.Sleep(waits + followTrip)
			require.Equal(t, 3, leftovers(ps), "the follower keeps its other key")
			time.Sleep(2 * followTrip)
			require.LessOrEqual(t, follower.after(t, holder), 2*followTrip)
			c.finish(follower.lock)
		})
	}
}

func TestALockDelayDismissesTheFollower(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		first, follower := c.add(bg, nil, WithGrace(2*followTrip)), c.add(bg, []string{"b"})
		holder := c.start(first)
		require.Error(t, holder.Do(func(context.Context) error { return context.DeadlineExceeded }))
		time.Sleep(followTrip + time.Microsecond)
		require.Equal(t, 3, leftovers(ps), "the follower keeps its other key")
		require.GreaterOrEqual(t, follower.after(t, holder), followTrip)
		c.finish(follower.lock)
	})
}

func TestAFollowersFenceIsAboveAReservedOne(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		holder, follower := c.pair()
		reserved := holder.Fence() + 1_000_000
		require.NoError(t, holder.ReserveFence(bg, reserved))
		follower.after(t, holder)
		require.Greater(t, follower.lock.Fence(), reserved, "the next owner's fencing token is too low")
		c.finish(follower.lock)
	})
}

func TestAFollowerRaisesUnequalFenceCounters(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		first, follower := c.add(bg, nil), c.add(bg, nil)
		unlocked := resultOf(t, func() error { return c.first.Unlock(bg) })
		holder := first.await(t)
		for i, x := range ps {
			setCounter(x, "a", holder.Fence()+uint64(1+i)*1_000_000)
		}
		follower.after(t, holder)
		require.NoError(t, <-unlocked)
		carriers := 0
		for _, x := range ps {
			if counter(x, "a") == follower.lock.Fence() {
				carriers++
			}
		}
		require.GreaterOrEqual(t, carriers, 2, "no quorum knows the fencing token")
		c.finish(follower.lock)
	})
}

func TestAHandoffDismissesTheFollower(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		holder, follower := c.pair()
		adopted, err := c.other.Adopt(bg, mustHandOff(t, holder, time.Minute))
		require.NoError(t, err)
		time.Sleep(time.Second)
		require.Positive(t, follower.after(t, adopted), "two owners")
		require.Greater(t, follower.lock.Fence(), adopted.Fence())
		c.finish(follower.lock)
	})
}

var waysToLoseALock = map[string]func(Peers, *Lock, string){"revoked": revokeOn, "deleted": deleteOn}

func TestAKnownLossDismissesTheFollower(t *testing.T) {
	inBubbles(t, waysToLoseALock, func(t *testing.T, _ string, lose func(Peers, *Lock, string)) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		lose(c.ps, holder, "a")
		require.ErrorIs(t, holder.Extend(bg), ErrLost)
		require.ErrorIs(t, holder.Unlock(bg), ErrLost)
		l := follower.await(t)
		synctest.Wait()
		require.Equal(t, 3, owners(c.ps, "lock:a", l.Token()))
		c.finish(l)
	})
}

func TestAFollowerEndsWhenTheHoldersReleaseShowsALoss(t *testing.T) {
	inBubbles(t, waysToLoseALock, func(t *testing.T, _ string, lose func(Peers, *Lock, string)) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		lose(c.ps, holder, "a")
		require.ErrorIs(t, holder.Unlock(bg), ErrLost)
		l := follower.await(t)
		synctest.Wait()
		select {
		case <-l.Lost():
		default:
			require.Fail(t, "the follower is not told")
		}
		require.ErrorIs(t, l.Unlock(bg), ErrLost)
	})
}

func TestAFollowerWaitsAgainIfTheLossShowsBeforeItHasItsLock(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		first, follower := c.add(bg, nil), c.add(bg, nil)
		unlocked := resultOf(t, func() error { return c.first.Unlock(bg) })
		holder := first.await(t)
		deleteOn(ps, holder, "a")
		for i, x := range ps { // so that the follower needs a round behind the release
			setCounter(x, "a", holder.Fence()+uint64(1+i)*1_000_000)
		}
		require.ErrorIs(t, holder.Unlock(bg), ErrLost)
		require.NoError(t, <-unlocked)
		c.finish(follower.await(t))
	})
}

func TestAFollowerThatIsEndedAtTheGateGetsNoLock(t *testing.T) {
	for want, end := range map[error]func(*Pool, context.CancelFunc){
		context.Canceled: func(_ *Pool, cancel context.CancelFunc) { cancel() },
		ErrClosed: func(p *Pool, _ context.CancelFunc) {
			go func() { _ = p.Shutdown(bg) }()
			synctest.Wait()
		},
	} {
		runOnPeers(t, want.Error(), 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			ctx, cancel := context.WithCancel(bg)
			defer cancel()
			first, follower := c.add(bg, nil), c.add(ctx, []string{"b"})
			holder := c.start(first)
			end(c.pool, cancel)
			c.finish(holder)
			<-follower.done
			require.ErrorIs(t, follower.err, want)
		})
	}
}

func TestTheLineGoesOnWhenAFollowerGivesUp(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		ctx, cancel := context.WithCancel(bg)
		first, _, third := c.add(bg, nil), c.add(ctx, nil), c.add(bg, nil)
		holder := c.start(first)
		cancel()
		require.LessOrEqual(t, third.after(t, holder), 2*followTrip)
		c.finish(third.lock)
	})
}
