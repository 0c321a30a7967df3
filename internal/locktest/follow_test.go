package locktest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const followTrip = 2 * time.Millisecond

// chain is calls of one pool that wait for "a" in order, behind another pool's lock.
type chain struct {
	t           *testing.T
	ps          Peers
	pool, other *Pool
	first       *Lock // of the other pool
}

func newChain(t *testing.T, ps Peers) *chain {
	c := &chain{t: t, ps: ps, pool: warmPool(t, ps, WithLogger(nil)), other: warmPool(t, ps)}
	ps.delay(followTrip)
	c.first = mustLock(t, c.other)
	return c
}

// link is a call of a chain. Its fields are set when done is closed.
type link struct {
	lock *Lock
	err  error
	at   time.Time
	done chan struct{}
}

// add lets a call for "a" and further resources wait.
func (c *chain) add(ctx context.Context, further []string, opts ...LockOption) *link {
	k := &link{done: make(chan struct{})}
	go func() {
		defer close(k.done)
		k.lock, k.err = c.pool.MultiLock(ctx, append(further, "a"), opts...)
		k.at = time.Now()
	}()
	time.Sleep(5 * followTrip)
	return k
}

// start lets the chain's first call win, and returns its lock once its follower waits at the gate.
func (c *chain) start(holder *link) *Lock {
	require.NoError(c.t, c.first.Unlock(bg))
	l := holder.await(c.t)
	time.Sleep(2 * followTrip)
	return l
}

// pair returns a lock on "a", and its follower.
func (c *chain) pair() (*Lock, *link) {
	holder, follower := c.add(bg, nil), c.add(bg, nil)
	return c.start(holder), follower
}

func (k *link) await(t *testing.T) *Lock {
	t.Helper()
	<-k.done
	require.NoError(t, k.err)
	return k.lock
}

// after unlocks the holder, and returns for how long the call then had to wait.
func (k *link) after(t *testing.T, holder *Lock) time.Duration {
	t.Helper()
	unlocked := time.Now()
	require.NoError(t, holder.Unlock(bg))
	k.await(t)
	return k.at.Sub(unlocked)
}

// finish unlocks the last lock, and checks that nothing stays on the nodes.
func (c *chain) finish(last *Lock) {
	c.t.Helper()
	require.NoError(c.t, last.Unlock(bg))
	time.Sleep(2 * time.Second)
	require.Zero(c.t, leftovers(c.ps), "keys stay")
	require.Zero(c.t, places(c.ps), "places stay in the queues")
}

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

// failReleases makes the holder's release fail on all nodes, and returns the follower's lock.
func (c *chain) failReleases(holder *Lock, follower *link) *Lock {
	c.ps.fail("release", "ERR not now")
	require.ErrorIs(c.t, holder.Unlock(bg), ErrNotReleased)
	time.Sleep(5 * followTrip) // the first repetition follows at once
	c.ps.fail("release", "")
	return follower.await(c.t)
}

func TestARepeatedReleaseStillPassesTheKeysOn(t *testing.T) {
	inBubbles(t, map[string]func(*Lock) error{
		"by the pool":     func(*Lock) error { time.Sleep(time.Second); return nil },
		"by a new Unlock": func(l *Lock) error { return l.Unlock(bg) },
	}, func(t *testing.T, _ string, repeat func(*Lock) error) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		l := c.failReleases(holder, follower)
		require.NoError(t, repeat(holder))
		synctest.Wait()
		require.Equal(t, 3, owners(c.ps, "lock:a", l.Token()), "the follower's keys are gone")
		requireHeld(t, c.other, "a")
		c.finish(l)
	})
}

func TestAReleaseThatIsRepeatedAfterTheFollowersFreesTheKeys(t *testing.T) {
	for _, holds := range []time.Duration{0, 2 * time.Second} {
		runOnPeers(t, holds.String(), 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			l := c.failReleases(c.pair())
			ps.fail("release", "ERR not now")
			time.Sleep(holds)
			ps.fail("release", "")
			c.finish(l)
		})
	}
}

func TestAFollowerOutlastsAReleaseThatKeepsFailing(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		c := newChain(t, ps)
		l := c.failReleases(c.pair())
		ps.fail("release", "ERR not now")
		require.ErrorIs(t, l.Extend(bg), ErrNotExtended, "the holder's token is taken for a loss")
		ps.fail("release", "")
		time.Sleep(time.Second)
		require.NoError(t, l.Extend(bg))
		ps.setFor("lock:a", "another", time.Second)
		require.ErrorIs(t, l.Extend(bg), ErrLost)
		require.ErrorIs(t, l.Unlock(bg), ErrLost)
	})
}

func TestAFollowersUnlockShowsItsLoss(t *testing.T) {
	inBubbles(t, waysToLoseALock, func(t *testing.T, _ string, lose func(Peers, *Lock, string)) {
		c := newChain(t, NewPeers(t, 3))
		holder, follower := c.pair()
		follower.after(t, holder)
		synctest.Wait()
		lose(c.ps, follower.lock, "a")
		require.ErrorIs(t, follower.lock.Unlock(bg), ErrLost)
	})
}

func TestARunEndsForOtherPools(t *testing.T) {
	for name, c := range map[string]struct {
		callers int
		work    time.Duration
		locks   int64 // of the run
	}{
		"after the calls that waited": {callers: 5, work: 6 * time.Millisecond, locks: 5},
		"after 100 ms":                {callers: 50, work: 11 * time.Millisecond, locks: 11},
		"after 32 locks":              {callers: 50, work: followTrip, locks: 32},
	} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			require.Equal(t, c.locks, newChain(t, ps).runOf(c.callers, c.work, 5*followTrip))
		})
	}
}

func TestARunIsShorterAfterALongWaitForTheTurn(t *testing.T) {
	for waited, want := range map[time.Duration]int64{500 * time.Millisecond: 11, 800 * time.Millisecond: 6, time.Minute: 3} {
		runOnPeers(t, waited.String(), 3, func(t *testing.T, ps Peers) {
			require.Equal(t, want, newChain(t, ps).runOf(50, 11*time.Millisecond, waited))
		})
	}
}

// If the turn took longer than the callers' wait to come round, every call would be refused once.
func TestSaturatedPoolsRefuseNoMoreCallsThanInOrderOfArrival(t *testing.T) {
	skipIfShort(t)
	const pools, callers, work, wait, waits = 20, 320, 10 * time.Millisecond, 2 * time.Second, 4
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		all := busyPools(t, ps, pools)
		ps.delay(followTrip)
		var refused atomic.Int64
		stop := keepBusy(callers, func(ctx context.Context, caller int) {
			if all[caller%pools].Do(ctx, "a", lasts(work), WithMaxWait(wait)) != nil && ctx.Err() == nil {
				refused.Add(1)
			}
		})
		time.Sleep(waits * wait)
		stop()
		// In order of arrival, each call lasts for the whole wait, and a lock for a round trip more.
		require.Less(t, refused.Load(), int64(waits*(callers-wait/(work+followTrip))))
	})
}

// runOf keeps callers busy, lets them wait, and returns how many locks they get before the other
// pool has its turn again.
func (c *chain) runOf(callers int, work, wait time.Duration) int64 {
	var locks atomic.Int64
	defer keepBusy(callers, func(ctx context.Context, _ int) {
		_ = c.pool.Do(ctx, "a", func(context.Context) error { locks.Add(1); time.Sleep(work); return nil })
	})()
	time.Sleep(wait)
	require.NoError(c.t, c.first.Unlock(bg))
	defer mustLock(c.t, c.other).Unlock(bg)
	return locks.Load()
}

func TestALateCallIsNoFollower(t *testing.T) {
	for name, further := range map[string][]string{"one key": nil, "several keys": {"b"}} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			first, late := c.add(bg, further), c.add(timeout(t, time.Second), further)
			time.Sleep(800 * time.Millisecond)
			require.Positive(t, late.after(t, c.start(first)))
			c.finish(late.lock)
		})
	}
}

func TestFollowersKeepAllGuaranteesWhileANodeFails(t *testing.T) {
	skipIfShort(t)
	inBubbles(t, map[string]func(Peers){
		"no fault":        func(Peers) {},
		"cut connections": func(ps Peers) { ps[:1].cut() },
		"lost replies":    func(ps Peers) { ps[:1].dropReply("evalsha") },
		"a black hole":    func(ps Peers) { ps[:1].blackHole(true); time.Sleep(time.Second); ps[:1].blackHole(false) },
		"a stall":         func(ps Peers) { ps[:1].stall(400 * time.Millisecond) },
		"a restart":       func(ps Peers) { ps[0].Reboot(true) },
		"flushed scripts": func(ps Peers) { ps.locked(func(x *peer.Faulty) { clear(x.Scripts) }) },
	}, func(t *testing.T, _ string, fault func(Peers)) {
		ps := NewPeers(t, 3)
		pools, books := busyPools(t, ps, 2), &accountBook{t: t}
		ps.stagger(followTrip, followTrip/4)
		stop := keepBusy(24, func(ctx context.Context, caller int) {
			resources := []string{"a", fmt.Sprint(rand.IntN(50))}[:1+caller/2%2]
			err := pools[caller%2].MultiDo(ctx, resources, books.work, WithGrace(bookGrace), WithMaxWait(rand.N(time.Second)))
			assert.NotErrorIs(t, err, ErrLost)
		})
		for range 3 {
			time.Sleep(500 * time.Millisecond)
			fault(ps)
		}
		stop()
		require.Greater(t, books.followers, 20)
		time.Sleep(2*neededNodeTimeout + time.Second) // a connection may hang, and has to be replaced first
		require.Zero(t, leftovers(ps))
	})
}

const bookGrace = 50 * time.Millisecond

// accountBook checks the owners of one resource.
type accountBook struct {
	t *testing.T

	mu        sync.Mutex // guards the fields below
	isOwned   bool
	fence     uint64
	freeAt    time.Time
	followers int
}

// work is one owner's. It may renew its lock, reserve a fencing token, or be interrupted.
func (b *accountBook) work(ctx context.Context) (err error) {
	l := FromContext(ctx)
	b.mu.Lock()
	assert.False(b.t, b.isOwned || time.Now().Before(b.freeAt), "two owners")
	assert.Greater(b.t, l.Fence(), b.fence)
	if b.isOwned = true; time.Now().Equal(b.freeAt) {
		b.followers++
	}
	b.mu.Unlock()

	fence, delay := l.Fence(), time.Duration(0)
	switch rand.IntN(20) {
	case 0, 1, 2:
		_ = l.Extend(ctx)
	case 3:
		if l.ReserveFence(ctx, fence+100_000) == nil {
			fence += 100_000
		}
	case 4:
		err, delay = context.DeadlineExceeded, bookGrace
	default:
		time.Sleep(rand.N(3 * followTrip))
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isOwned, b.fence, b.freeAt = false, fence, time.Now().Add(delay)
	return err
}
