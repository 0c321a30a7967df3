package locktest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFencesRiseFromOwnerToOwner(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		pools := []*Pool{testPool(t, ps), testPool(t, ps), testPool(t, ps)}
		for i := range ps {
			ps[i].Do(func() { ps[i].Clock = time.Duration(i-2) * time.Minute })
		}
		last := uint64(0)
		for i := range 300 {
			l := mustAcquire(t, pools[i%3], "r")
			require.Greater(t, l.Fence(), last)
			last = l.Fence()
			require.NoError(t, l.Unlock(bg))
		}
	})
}

func TestAFenceIsCarriedByTheNodesThatGranted(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		setCounter(ps[1], "r", uint64(time.Now().Add(time.Hour).UnixMicro()))
		time.Sleep(time.Millisecond) // until all have released it
		ps[4].Refuse()
		l := mustAcquire(t, p, "r")
		carry := 0
		for _, x := range ps[:4] {
			if x.Owner("lock:r") == l.Token() && counter(x, "r") >= l.Fence() {
				carry++
			}
		}
		require.GreaterOrEqual(t, carry, 3)
	})
}

// Nodes 4 and 5 are away, so node 1, which is ahead, has to be counted: the others are raised to
// its answer.
func TestAnswersThatDifferAreRaisedToTheHighestCounted(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		synctest.Wait()
		ps[3:].refuse()
		ahead := uint64(time.Now().Add(time.Hour).UnixMicro())
		setCounter(ps[0], "r", ahead)
		l, err := p.Lock(bg, "r")
		require.NoError(t, err)
		require.Equal(t, ahead+1, l.Fence())
		for _, x := range ps[:3] {
			require.Equal(t, ahead+1, counter(x, "r"))
		}
		require.Equal(t, uint64(1), p.Stats().FencesRaised)
		require.NoError(t, l.Unlock(bg))

		next, err := p.Lock(bg, "r")
		require.NoError(t, err)
		require.Greater(t, next.Fence(), ahead+1)
		require.Equal(t, uint64(1), p.Stats().FencesRaised, "all counters are alike now, and the proposal above them")
	})
}

func TestALockWhoseFenceIsNotConfirmedIsNone(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		time.Sleep(time.Millisecond) // until all have released it
		ps[2].Refuse()
		// The refusal comes first. While that node might still answer, the call would ask again.
		ps[:2].delay(10 * time.Millisecond)
		setCounter(ps[0], "r", uint64(time.Now().Add(time.Hour).UnixMicro()))
		ps[1].Do(func() { ps[1].Errs["renew"] = "MISCONF no" })
		_, err := p.TryLock(bg, "r")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.ErrorContains(t, err, "redlock: acquire")
		require.ErrorContains(t, err, "MISCONF")
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps))
	})
}

// The first two answers choose the fence. Then one of these nodes fails, and the third has answered
// more than that.
func TestANodeThatFailsWhileTheFenceIsRaisedFailsNoCall(t *testing.T) {
	for _, call := range []string{"TryLock", "Lock", "WithMaxWait", "Adopt"} {
		runOnPeers(t, call, 3, func(t *testing.T, ps Peers) {
			p := warmPool(t, ps)
			take := func() (*Lock, error) { return p.TryLock(bg, "a") }
			switch call {
			case "Lock": // which has no time for a pause
				ctx, cancel := context.WithTimeout(bg, 20*time.Millisecond)
				defer cancel()
				take = func() (*Lock, error) { return p.Lock(ctx, "a", WithRetry(time.Hour, time.Hour)) }
			case "WithMaxWait": // which is over during the first round
				take = func() (*Lock, error) { return p.Lock(bg, "a", WithMaxWait(time.Millisecond)) }
			case "Adopt":
				handoff, err := mustLock(t, warmPool(t, ps)).Handoff(bg, time.Minute)
				require.NoError(t, err)
				take = func() (*Lock, error) { return p.Adopt(bg, handoff) }
			}
			highest := failTheRaise(ps)
			l, err := take()
			require.NoError(t, err)
			require.Greater(t, l.Fence(), highest)
			require.NoError(t, l.Unlock(bg))
		})
	}
}

func TestALimitedWaitDoesNotReportTheFailedRaiseOfTheCallBeforeIt(t *testing.T) {
	for limit := time.Millisecond / 2; limit < 10*time.Millisecond; limit += time.Millisecond {
		runOnPeers(t, limit.String(), 3, func(t *testing.T, ps Peers) {
			p := warmPool(t, ps)
			failTheRaise(ps)
			first := make(chan error)
			go func() { first <- p.Do(bg, "a", func(context.Context) error { return nil }) }()
			synctest.Wait()
			err := p.Do(bg, "a", func(context.Context) error { return nil }, WithMaxWait(limit))
			assert.NotErrorIs(t, err, ErrNoQuorum)
			require.NoError(t, <-first)
		})
	}
}

// failTheRaise makes the next fence of "a" too low, and lets the fastest of three nodes refuse to
// raise it. It returns the highest counter.
func failTheRaise(ps Peers) uint64 {
	synctest.Wait()
	ahead := uint64(time.Now().Add(time.Hour).UnixMicro())
	setCounter(ps[1], "a", ahead)
	setCounter(ps[2], "a", ahead+100)
	ps.stagger(time.Millisecond, time.Millisecond)
	ps[:1].fail("renew", "MISCONF no")
	ps[:1].fail("prolong", "MISCONF no")
	return ahead + 100
}

// Between the grants and the raising a node may forget the key and grant it to another.
func TestAWaiterOutlivesADenialWhileItsFenceIsRaised(t *testing.T) {
	onSlowPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		time.Sleep(time.Millisecond) // until all have released it
		ps[2].Refuse()
		setCounter(ps[0], "r", uint64(time.Now().Add(time.Hour).UnixMicro()))
		ps[1].Do(func() {
			ps[1].Voted = func(string, []string, time.Duration, uint64) {
				ps[1].Voted = nil
				go ps[1].Do(func() {
					ps[1].Keys["lock:r"] = peer.Value{S: "another", Expires: ps[1].Now().Add(time.Second)}
				})
			}
		})
		start := time.Now()
		lockAndUnlock(t, p, "r")
		require.Equal(t, uint64(1), p.Stats().FencesRaised)
		require.Greater(t, time.Since(start), time.Second, "it was denied first")
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps))
	})
}

// The same for several resources, while another node denies them: the call waits for one of those,
// whichever the node had no name for.
func TestACallForSeveralOutlivesADenialWhileItsFenceIsRaised(t *testing.T) {
	onSlowPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		time.Sleep(time.Millisecond) // until all have released it
		setCounter(ps[0], "r", uint64(time.Now().Add(time.Hour).UnixMicro()))
		another := func(x *peer.Faulty) { x.Keys["lock:r"] = peer.Value{S: "another", Expires: x.Now().Add(time.Second)} }
		ps[1].Do(func() { another(ps[1]) })
		ps[2].Do(func() {
			ps[2].Voted = func(string, []string, time.Duration, uint64) {
				ps[2].Voted = nil
				go ps[2].Do(func() { another(ps[2]) })
			}
		})
		l, err := p.MultiLock(bg, []string{"q", "r"})
		require.NoError(t, err)
		require.NoError(t, l.Unlock(bg))
		time.Sleep(time.Second)
	})
}

// A node whose counter is years ahead would, counted, use up the numbers for everybody.
func TestACounterYearsAheadDoesNotCount(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		setCounter(ps[0], "r", fence.Max-1)
		l := mustAcquire(t, p, "r")
		require.Less(t, l.Fence(), uint64(time.Now().Add(time.Minute).UnixMicro()))
		require.NoError(t, l.Unlock(bg))

		for _, x := range ps[:3] {
			setCounter(x, "r", fence.Max)
		}
		_, err := p.TryLock(bg, "r")
		require.ErrorContains(t, err, "DEL lock:redlock:node")
	})
}

// The nearest of a new pool's nodes answers first. What it says must not become the fence, nor what
// the pool proposes from then on: that would be stored everywhere, and lock everybody out.
func TestANearNodeThatIsYearsAheadSpoilsNoNewPool(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		lockAndUnlock(t, testPool(t, ps), "r")
		setCounter(ps[0], "r", fence.Max-10)
		ps[1:].delay(5 * time.Millisecond)
		p := testPool(t, ps)
		for _, r := range []string{"r", "other", "other"} {
			l := mustAcquire(t, p, r)
			require.Less(t, l.Fence(), uint64(time.Now().Add(time.Minute).UnixMicro()))
			require.NoError(t, l.Unlock(bg))
		}
		lockAndUnlock(t, testPool(t, ps), "other")
	})
}

// A new pool proposes, too: otherwise a counter that was lost would be all that orders its first
// fence.
func TestTheFirstFenceOfANewPoolIsTheNodesTime(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		now := time.Now().UnixMicro()
		l := mustAcquire(t, testPool(t, ps), "r")
		require.GreaterOrEqual(t, l.Fence(), uint64(now))
	})
}

func TestALockOfSeveralResourcesHasOneFenceAboveAll(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "a")
		ahead := uint64(time.Now().Add(time.Hour).UnixMicro())
		for _, x := range ps {
			setCounter(x, "b", ahead)
		}
		l, err := p.MultiLock(bg, []string{"a", "b", "c"})
		require.NoError(t, err)
		require.Equal(t, ahead+1, l.Fence())
		synctest.Wait() // for the nodes that were not needed
		for _, x := range ps {
			for _, r := range []string{"a", "b", "c"} {
				require.Equal(t, ahead+1, counter(x, r))
			}
		}
	})
}

// A node that was away gets the lock later, and with it the fence: or its next owner could get a
// lower one there.
func TestToppedUpNodesAreRaisedToTheFence(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		ps[4].Do(func() { ps[4].Refusing = true })
		l := mustAcquire(t, p, "r")
		require.Zero(t, counter(ps[4], "r"))
		ps[4].Accept()
		time.Sleep(11 * time.Second)
		require.Equal(t, l.Token(), ps[4].Owner("lock:r"))
		require.Equal(t, l.Fence(), counter(ps[4], "r"))
	})
}

// The reply to the acquire is lost, and the resent one finds the key ours. Whether the first got as
// far as its counter, nobody knows: so it is a fence of its own, and no owner before has it.
func TestAResentAcquireGetsAFenceOfItsOwn(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		lockAndUnlock(t, p, "r")
		ps[0].Do(func() { ps[0].Drop = "acquire" })
		setCounter(ps[0], "r", uint64(time.Now().Add(time.Hour).UnixMicro()))
		l := mustAcquire(t, p, "r")
		require.Equal(t, l.Fence(), counter(ps[0], "r"))
		require.Equal(t, uint64(time.Now().Add(time.Hour).UnixMicro())+2, l.Fence())
	})
}

// Each of the three was copied to other nodes once, and nobody could lock any more, or fences fell.
func TestADamagedCounterIsOneNodesTrouble(t *testing.T) {
	for name, damage := range map[string]string{"used up": "9000000000000001", "years ahead": fence.Text(uint64(time.Date(2046, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro())), "cut short": "5"} {
		runOnPeers(t, name, 5, func(t *testing.T, ps Peers) {
			warnings := make(chan Event, 100)
			p := guarded(t, ps, WithObserver(Observer{Warning: func(ev Event) { warnings <- ev }}))
			lockAndUnlock(t, p, "a")
			synctest.Wait()
			stripe := fence.StripesOf([]string{"a"})[0]
			ps[0].Do(func() { ps[0].Fields[stripe] = damage })
			// The delay puts the damaged node in the majority whose counters are read.
			ps[1:].delay(time.Millisecond)
			highest := uint64(0)
			for i := range 5 {
				if i == 2 {
					ps[1].Flush()
					time.Sleep(guardOver + 12*time.Second)
					require.Equal(t, 5, steadies(ps))
					_, fields := ps[1].Snapshot()
					require.Len(t, fields[stripe], 16)
					require.Less(t, counter(ps[1], "a"), uint64(time.Now().Add(time.Hour).UnixMicro()))
				}
				l := mustLock(t, p)
				require.Greater(t, l.Fence(), highest)
				highest = l.Fence()
				require.NoError(t, l.Unlock(bg))
				time.Sleep(time.Second)
			}
			synctest.Wait()
			require.Len(t, warnings, 1)
			ev := <-warnings
			require.Equal(t, ps[0].Name, ev.Node)
			require.ErrorContains(t, ev.Err, "DEL lock:redlock:node")

			// What it says to do mends it.
			ps[0].Do(func() { clear(ps[0].Fields) })
			time.Sleep(guardOver + 12*time.Second)
			require.Equal(t, 5, steadies(ps))
			require.GreaterOrEqual(t, counter(ps[0], "a"), highest)
			require.Less(t, counter(ps[0], "a"), uint64(time.Now().Add(time.Hour).UnixMicro()))
		})
	}
}

// The last fences are on a node that lost its counters and on one that is away, and no clock has
// reached them yet.
func TestFencesRiseWhereOneNodeForgotThemAndAnotherIsAway(t *testing.T) {
	for _, ahead := range []time.Duration{0, 3 * time.Hour} {
		onPeers(t, 3, func(t *testing.T, ps Peers) {
			for _, x := range ps {
				x.Do(func() {
					x.Fields[fence.StripesOf([]string{"a"})[0]] = fence.Text(uint64(time.Now().Add(ahead).UnixMicro()))
				})
			}
			p := testPool(t, ps)
			lockAndUnlock(t, p, "a")
			ps[0].Refuse()
			for range 5 {
				lockAndUnlock(t, p, "a")
			}
			last := mustLock(t, p)
			require.NoError(t, last.Unlock(bg))
			ps[0].Accept()
			time.Sleep(5 * time.Second)
			ps[2].Refuse()
			ps[1].Reboot(false)
			time.Sleep(wait + time.Second)
			require.Greater(t, mustLock(t, testPool(t, ps)).Fence(), last.Fence(), ahead)
		})
	}
}
