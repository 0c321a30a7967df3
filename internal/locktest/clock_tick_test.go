package locktest

import (
	"fmt"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/coarse"
	"github.com/stretchr/testify/require"
)

// tickingPool is guarded, on a machine whose clocks advance in ticks. The first tick begins now.
func tickingPool(t *testing.T, ps Peers, tick time.Duration, opts ...Option) *Pool {
	return newPoolAt(t, ps, &Clock{Tick: tick}, append([]Option{WithRestartGuard(guard), WithFailover(0)}, opts...)...)
}

// phases are moments within the tick of Windows.
var phases = map[string]time.Duration{
	"at a tick": 0, "early in a tick": 4 * time.Millisecond, "in mid-tick": 8 * time.Millisecond,
	"late in a tick": 12 * time.Millisecond, "before a tick": 15 * time.Millisecond,
}

// sleepToPhase sleeps until phase after the next tick of Windows, for a pool made at epoch.
func sleepToPhase(epoch time.Time, phase time.Duration) {
	time.Sleep(coarse.WindowsTick - time.Since(epoch)%coarse.WindowsTick + phase)
}

// pollLock tries a resource every millisecond, and returns as soon as it has the lock.
func pollLock(t *testing.T, p *Pool, resource string) {
	t.Helper()
	for range 100 {
		if _, err := p.TryLock(bg, resource); err == nil {
			return
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatalf("%q does not become free", resource)
}

func TestATickingClockFailsNoCallAndCostsNoVote(t *testing.T) {
	for _, tick := range []time.Duration{500 * time.Microsecond, coarse.WindowsTick} {
		for _, nodes := range []int{1, 3} {
			runOnPeers(t, fmt.Sprint(nodes, " nodes and ", tick), nodes, func(t *testing.T, ps Peers) {
				ps.delay(100 * time.Microsecond) // too short to hide a tick
				alarm := func(e Event) { t.Errorf("false alarm: %s %s: %v", e.Name, e.Node, e.Err) }
				observe := WithObserver(Observer{ClockStepped: alarm, VoteLost: alarm, Warning: func(e Event) {
					if e.Node != "" { // others are about the set-up, such as an only node
						alarm(e)
					}
				}})
				pools := []*Pool{tickingPool(t, ps, tick, observe, WithLogger(nil)), guarded(t, ps, observe, WithLogger(nil))}
				for range 40 {
					for _, p := range pools {
						require.NoError(t, unlocked(p.TryLock(bg, "a")), "a call fails")
						time.Sleep(25 * time.Millisecond)
					}
				}
				require.Equal(t, nodes, steadies(ps))
				require.True(t, allVote(pools[0]) && allVote(pools[1]))
			})
		}
	}
}

// The node's clock is fast, within the drift. That leaves 3 ms of the allowance for a second,
// unless the tick is added.
func TestALockOnATickingClockEndsBeforeARivalGetsIt(t *testing.T) {
	for name, term := range map[string]LockOption{"lease": WithLease(time.Second), "TTL": WithTTL(time.Second)} {
		t.Run(name, func(t *testing.T) {
			inBubbles(t, phases, func(t *testing.T, _ string, phase time.Duration) {
				ps := NewPeers(t, 1)
				ps.speed(0.009)
				p, epoch := tickingPool(t, ps, coarse.WindowsTick, WithLogger(nil)), time.Now()
				rival := guarded(t, ps, WithLogger(nil))
				warm(t, p)
				ps.fail("renew", "ERR missed")
				sleepToPhase(epoch, phase)
				l := mustLock(t, p, term)
				time.Sleep(950 * time.Millisecond)
				require.True(t, l.Valid(), "it ends too soon")
				time.Sleep(30 * time.Millisecond)
				pollLock(t, rival, "a")
				require.False(t, l.Valid(), "two owners")
			})
		})
	}
}

// onTickingJumps runs a subtest for a small and a large jump at each phase. The pool has three
// nodes and a lease. The less its clock lags at the jump, the more it has lagged at the acquire.
func onTickingJumps(t *testing.T, jump func(Peers, time.Duration), check func(t *testing.T, ps Peers, e Event, size, shortened time.Duration)) {
	for _, size := range []time.Duration{200 * time.Millisecond, 5 * time.Second} {
		t.Run(size.String(), func(t *testing.T) {
			inBubbles(t, phases, func(t *testing.T, _ string, phase time.Duration) {
				ps := NewPeers(t, 3)
				events, observe := stepEvents()
				p, epoch := tickingPool(t, ps, coarse.WindowsTick, observe, WithLogger(nil)), time.Now()
				sleepToPhase(epoch, coarse.WindowsTick-1-phase)
				leased := mustAcquire(t, p, "leased", WithLease(20*time.Second))
				sleepToPhase(epoch, 0) // where ValidUntil is exact
				deadline := leased.ValidUntil()
				sleepToPhase(epoch, phase)
				jump(ps, size)
				_ = unlocked(p.TryLock(bg, "a"))
				time.Sleep(1100 * time.Millisecond) // an idle node is asked once a second
				sleepToPhase(epoch, 0)
				require.Len(t, events, 1)
				check(t, ps, <-events, size, deadline.Sub(leased.ValidUntil()))
			})
		})
	}
}

func TestATickingClockBlamesASteppedServer(t *testing.T) {
	step := func(ps Peers, d time.Duration) { ps[1].Step(d) }
	onTickingJumps(t, step, func(t *testing.T, ps Peers, e Event, _, shortened time.Duration) {
		require.Equal(t, ps[1].Name, e.Node)
		require.Equal(t, 2, steadies(ps), "it loses its vote for all clients")
		require.Zero(t, shortened)
	})
}

func TestATickingClockMakesUpForItsOwnPause(t *testing.T) {
	onTickingJumps(t, Peers.step, func(t *testing.T, ps Peers, e Event, size, shortened time.Duration) {
		require.Empty(t, e.Node, "it is our own clock")
		require.Equal(t, 3, steadies(ps))
		require.GreaterOrEqual(t, shortened, size, "the lease outlives its keys")
		require.Less(t, shortened, size+3*coarse.WindowsTick)
	})
}

// The delay begins by a reading that lags, and ends by one that does not.
func TestATickingClockEndsNoRestartDelayEarly(t *testing.T) {
	const guard = 64 * coarse.WindowsTick
	inBubbles(t, phases, func(t *testing.T, _ string, phase time.Duration) {
		ps := NewPeers(t, 1)
		p := tickingPool(t, ps, coarse.WindowsTick, WithDrift(0, 0), WithRestartGuard(guard), WithTTL(guard), WithLogger(nil))
		epoch := time.Now()
		warm(t, p)
		sleepToPhase(epoch, phase)
		ps[0].Flush()
		flushed := time.Now()
		require.ErrorIs(t, unlocked(p.TryLock(bg, "a")), ErrNoQuorum)
		time.Sleep(guard - 2*coarse.WindowsTick)
		pollLock(t, p, "a")
		require.GreaterOrEqual(t, time.Since(flushed), guard, "a vote before the delay is over")
	})
}
