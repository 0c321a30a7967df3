package locktest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// steadily makes n calls, a period apart, and waits for them.
func steadily(n int, period time.Duration, call func(i int)) {
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() { call(i) })
		time.Sleep(period)
	}
	calls.Wait()
}

// refusedAmidTimeouts returns the share of calls that get ErrHeld. Three pools make 20 calls a
// second with 5 ms of work, and those for which timesOut is true fail after 150 ms.
func refusedAmidTimeouts(t *testing.T, ps Peers, n int, timesOut func(i int) bool) float64 {
	pools := busyPools(t, ps, 3)
	var refused, others atomic.Int64
	steadily(n, time.Second/20, func(i int) {
		work, isOther := lasts(5*time.Millisecond), !timesOut(i)
		if !isOther {
			work = failsAfter(150*time.Millisecond, context.DeadlineExceeded)
		}
		if err := pools[i%3].Do(bg, "a", work, WithMaxWait(2*time.Second)); isOther {
			others.Add(1)
			if errors.Is(err, ErrHeld) {
				refused.Add(1)
			}
		}
	})
	return float64(refused.Load()) / float64(others.Load())
}

func TestAFewShortTimeoutsRefuseNoOtherCall(t *testing.T) {
	skipIfShort(t)
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.Zero(t, refusedAmidTimeouts(t, ps, 1000, func(i int) bool { return i%100 == 0 }))
	})
}

// The log has the figures of docs/internals/benchmarks.md.
func TestTimeoutsRefuseNoMoreCallsThanTheirLockDelaysExplain(t *testing.T) {
	skipIfShort(t)
	for _, c := range []struct{ share, mostRefused float64 }{{0.005, 0.01}, {0.01, 0.05}, {0.02, 0.15}, {0.03, 0.25}} {
		runOnPeers(t, fmt.Sprint(c.share), 3, func(t *testing.T, ps Peers) {
			refused := refusedAmidTimeouts(t, ps, 5000, func(i int) bool { return rand.New(rand.NewPCG(uint64(i), 1)).Float64() < c.share })
			t.Logf("with %.1f %% of timeouts at random, %.1f %% of the other calls are refused", 100*c.share, 100*refused)
			require.Less(t, refused, c.mostRefused)
		})
	}
}

// Each function that meets its caller's deadline causes a lock delay, which makes the next callers
// meet theirs.
func TestALoopThatTestsItsCallersCtxRecoversFromAStall(t *testing.T) {
	skipIfShort(t)
	for _, size := range []int{1, 3} {
		runOnPeers(t, fmt.Sprint(size), 3, func(t *testing.T, ps Peers) {
			pools := busyPools(t, ps, size)
			later(t, mustLock(t, pools[0]), 3*time.Second)
			steadily(300, time.Second/10, func(i int) {
				request := timeout(t, 2*time.Second)
				err := pools[i%size].Do(request, "a", func(context.Context) error {
					for range 8 {
						if err := request.Err(); err != nil {
							return err
						}
						time.Sleep(10 * time.Millisecond)
					}
					return nil
				})
				if i >= 150 {
					assert.NoError(t, err, "call %d", i)
				}
			})
		})
	}
}

// waysToWait return a call for the resource "a", of which only one can succeed at a time.
var waysToWait = map[string]func(*testing.T, Peers, *Pool) lockFunc{
	"Lock":      func(_ *testing.T, _ Peers, p *Pool) lockFunc { return p.Lock },
	"MultiLock": func(_ *testing.T, _ Peers, p *Pool) lockFunc { return withPayee(p, 0) },
	"permit": func(_ *testing.T, ps Peers, p *Pool) lockFunc {
		occupyPermits(ps, 1, 2, time.Hour)
		return func(ctx context.Context, name string, opts ...LockOption) (*Lock, error) {
			return p.Lock(ctx, name, append(opts, WithPermits(2))...)
		}
	},
}

func TestALateCallLetsLaterCallsGoFirst(t *testing.T) {
	type row struct {
		deadlines []time.Duration // of calls that come 100 ms apart; 0: none
		option    LockOption
		held      time.Duration // from the first call
		want      []int
	}
	const s = time.Second
	for way, waitWith := range waysToWait {
		for name, r := range map[string]row{
			"in time":              {[]time.Duration{4 * s, 0, 0}, nil, 2900 * time.Millisecond, []int{0, 1, 2}},
			"late":                 {[]time.Duration{4 * s, 0, 0}, nil, 3100 * time.Millisecond, []int{1, 2, 0}},
			"late, and alone":      {[]time.Duration{4 * s}, nil, 3900 * time.Millisecond, []int{0}},
			"late in the middle":   {[]time.Duration{0, 4 * s, 0}, nil, 3500 * time.Millisecond, []int{0, 2, 1}},
			"before the last 5 s":  {[]time.Duration{40 * s, 0}, nil, 34 * s, []int{0, 1}},
			"in the last 5 s":      {[]time.Duration{40 * s, 0}, nil, 36 * s, []int{1, 0}},
			"fair":                 {[]time.Duration{4 * s, 0, 0}, WithFair(), 3500 * time.Millisecond, []int{0, 1, 2}},
			"near its WithMaxWait": {[]time.Duration{0, 0, 0}, WithMaxWait(4 * s), 3100 * time.Millisecond, []int{0, 1, 2}},
		} {
			for _, holder := range []string{"own", "other"} {
				runOnPeers(t, way+"/"+name+"/"+holder, 3, func(t *testing.T, ps Peers) {
					p := warmPool(t, ps)
					owner := map[string]*Pool{"own": p, "other": warmPool(t, ps)}[holder]
					lock := waitWith(t, ps, p)
					later(t, mustLock(t, owner), r.held)
					order := make(chan int, len(r.deadlines))
					steadily(len(r.deadlines), 100*time.Millisecond, func(i int) {
						ctx := bg
						if d := r.deadlines[i]; d > 0 {
							ctx = timeout(t, d)
						}
						if l, err := lock(ctx, "a", r.option); assert.NoError(t, err) {
							order <- i
							useFor(10*time.Millisecond)(l, nil)
						}
					})
					for _, want := range r.want {
						require.Equal(t, want, <-order, "the order")
					}
				})
			}
		}
	}
}

func TestOfLateCallsTheOneWithTheMostTimeGoesFirst(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p, shared := warmPool(t, ps), timeout(t, 4*time.Second)
		later(t, mustLock(t, p), 3800*time.Millisecond)
		var order []int // the lock guards it
		steadily(4, 100*time.Millisecond, func(i int) {
			ctx := shared
			if i == 2 {
				ctx = timeout(t, 4*time.Second)
			}
			assert.NoError(t, p.Do(ctx, "a", func(context.Context) error { order = append(order, i); return nil }))
		})
		require.Equal(t, []int{2, 0, 1, 3}, order)
	})
}

// unannounced is a ctx that has ended before its waiters have been scheduled to see Done.
type unannounced struct {
	context.Context
	ended atomic.Bool
}

func (c *unannounced) Err() error {
	if c.ended.Load() {
		return context.Canceled
	}
	return nil
}

func TestACancelledWaiterGetsNoLock(t *testing.T) {
	for _, holder := range []string{"own", "other"} {
		ways := maps.Clone(waysToWait)
		ways["RLock"] = func(_ *testing.T, _ Peers, p *Pool) lockFunc { return p.RLock }
		for name, waitWith := range ways {
			runOnPeers(t, holder+"/"+name, 3, func(t *testing.T, ps Peers) {
				p := warmPool(t, ps)
				held := mustLock(t, map[string]*Pool{"own": p, "other": warmPool(t, ps)}[holder])
				synctest.Wait()
				lock, cancelled := waitWith(t, ps, p), &unannounced{Context: t.Context()}
				others := leftovers(ps) - len(ps)
				var results []<-chan error
				for _, ctx := range []context.Context{cancelled, cancelled, bg, cancelled} {
					results = append(results, resultOf(t, func() error { return unlocked(lock(ctx, "a")) }))
					time.Sleep(100 * time.Millisecond)
				}
				cancelled.ended.Store(true)
				require.NoError(t, held.Unlock(bg))
				began := time.Now()
				require.NoError(t, <-results[2])
				require.Zero(t, time.Since(began), "the cancelled calls have held up the next")
				for _, i := range []int{0, 1, 3} {
					require.ErrorIs(t, <-results[i], context.Canceled, "a cancelled call has got the lock")
				}
				synctest.Wait()
				require.Equal(t, others, leftovers(ps))
			})
		}
	}
}
