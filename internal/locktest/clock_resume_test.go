package locktest

import (
	"fmt"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAResumedVMPausesForSecondsOnlyIfThreeClocksAgreeAndNoneObjects(t *testing.T) {
	for _, row := range []struct {
		moved, nodes int
		brief        bool
	}{{3, 3, true}, {5, 5, true}, {1, 1, false}, {2, 3, false}, {3, 5, false}} {
		for _, d := range []time.Duration{40 * time.Millisecond, time.Hour} {
			runOnPeers(t, fmt.Sprint(row.moved, " of ", row.nodes, " by ", d), row.nodes, func(t *testing.T, ps Peers) {
				for i, x := range ps {
					x.Delay = time.Duration(i+1) * 100 * time.Microsecond
				}
				p := warmPool(t, ps)
				time.Sleep(100 * time.Millisecond)
				moveClocks(ps[:row.moved], d)
				for range 4 {
					require.ErrorIs(t, unlocked(p.TryLock(bg, "a")), ErrNoQuorum, "a holder may not have noticed yet")
					time.Sleep(600 * time.Millisecond)
				}
				err := unlocked(p.TryLock(bg, "a"))
				require.Equal(t, row.brief, err == nil, "the length of the pause: %v", err)
			})
		}
	}
}

// Some hosts of functions stop a process's clocks between requests, so the nodes' clocks seem to
// jump.
func TestTheAdviceWorksOnAHostThatStopsTheClockBetweenRequests(t *testing.T) {
	const advice = "use a pool for each request, or WithBestEffort and another WithKeyPrefix"
	for _, n := range []int{1, 3} {
		for _, stop := range []time.Duration{time.Second, 10 * time.Minute} {
			runOnPeers(t, fmt.Sprint(n, " nodes, ", stop), n, func(t *testing.T, ps Peers) {
				ps.delay(time.Millisecond)
				requests := func(handle func()) {
					for range 10 {
						moveClocks(ps, stop)
						handle()
						time.Sleep(20 * time.Millisecond) // the rest of the request
					}
				}

				events, observe := stepEvents()
				shared := warmPool(t, ps, observe)
				var err error
				requests(func() {
					err = unlocked(shared.TryLock(bg, "a"))
					require.ErrorIs(t, err, ErrNoQuorum)
				})
				require.ErrorContains(t, (<-events).Err, advice)
				require.ErrorContains(t, err, advice)
				require.NoError(t, shared.Close())

				requests(func() {
					p := foundingPool(t, ps)
					require.NoError(t, unlocked(p.TryLock(bg, "b")), "with a pool for each request")
					require.NoError(t, p.Close())
				})

				require.ErrorIs(t, unlocked(bestEffortPool(t, ps).TryLock(bg, "c")), ErrSettings)
				ps.flush() // a fake server has only one keyspace
				shared = foundingPool(t, ps, WithBestEffort(), WithKeyPrefix("other:"))
				requests(func() {
					require.NoError(t, unlocked(shared.TryLock(bg, "c")), "with best effort")
				})
			})
		}
	}
}

func TestOurOwnWrongRateCostsTheWholeWait(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps.speed(0.08)
		time.Sleep(15 * time.Second)
		ps.speed(0)
		time.Sleep(guard)
		require.ErrorContains(t, unlocked(p.TryLock(bg, "a")), "our own clock", "a wrong rate passes for a pause")
	})
}

// The pool puts its clock forward, although the nodes' clocks may have been set.
func TestAStepOfAllClocksShortensNoWait(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[0].Reboot(false)
		time.Sleep(3 * time.Second)
		moveClocks(ps, 50*time.Second)
		for range 35 {
			_ = unlocked(p.TryLock(bg, "a"))
			time.Sleep(time.Second)
		}
		require.Equal(t, 2, steadies(ps), "it votes early")
	})
}

func TestAPauseDuringWhichAllServersRestartEndsOurLocks(t *testing.T) {
	for _, n := range []int{1, 3} {
		runOnPeers(t, fmt.Sprint(n), n, func(t *testing.T, ps Peers) {
			l := mustLock(t, warmPool(t, ps))
			moveClocks(ps, defaultTTL+time.Second)
			next := mustTryLock(t, testPool(t, ps), "a", WithLease(10*time.Second))
			for _, x := range ps {
				x.Reboot(false)
			}
			time.Sleep(2 * time.Second)
			require.True(t, next.Valid())
			require.False(t, l.Valid(), "two owners")
		})
	}
}

func TestANewRunWithAnotherClockIsNotBlamedForAStep(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		events, observe := stepEvents()
		p := warmPool(t, ps, observe)
		l := mustLock(t, p)
		time.Sleep(2500 * time.Millisecond)
		moveClocks(ps[:1], 25*time.Second)
		ps[0].Reboot(false)
		time.Sleep(wait + time.Second)
		require.Empty(t, events, "a clock is blamed")
		require.True(t, p.Stats().Nodes[0].Votes)
		require.True(t, l.Valid())
	})
}
