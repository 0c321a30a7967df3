package locktest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// waitFor has a call of p wait for "a" until the test ends, so that p subscribes.
func waitFor(t *testing.T, p *Pool) {
	ctx, cancel := context.WithCancel(bg)
	var call sync.WaitGroup
	call.Go(func() { _, _ = p.Lock(ctx, "a") })
	t.Cleanup(func() { cancel(); call.Wait() })
}

// waitsFor has other wait for what l holds, unlocks l after a second, and says how long it then
// took other.
func waitsFor(t *testing.T, l *Lock, other *Pool, opts ...LockOption) time.Duration {
	t.Helper()
	later(t, l, time.Second)
	start := time.Now()
	next := mustLock(t, other, opts...)
	took := time.Since(start) - time.Second
	require.NoError(t, next.Unlock(bg))
	return took
}

// acquiredAt waits for a lock in the background, reports when it got it, and unlocks it.
func acquiredAt(t *testing.T, p *Pool, resource string, opts ...LockOption) <-chan time.Time {
	got := make(chan time.Time)
	go func() {
		l := mustAcquire(t, p, resource, opts...)
		got <- time.Now()
		require.NoError(t, l.Unlock(bg))
	}()
	return got
}

// later unlocks a lock after a while.
func later(t *testing.T, l *Lock, d time.Duration) {
	time.AfterFunc(d, func() { require.NoError(t, l.Unlock(bg)) })
}

// inLine waits until so many calls of a pool wait.
func inLine(t *testing.T, p *Pool, n int) {
	t.Helper()
	synctest.Wait()
	require.Equal(t, n, p.Stats().Waiting)
}

// arrivals starts fair calls one after the other, and records the order in which they get their
// locks.
type arrivals struct {
	t     *testing.T
	gap   time.Duration // after each arrival
	hold  time.Duration
	came  int
	calls sync.WaitGroup

	mu     sync.Mutex
	served []int
}

// add starts a call for "a" with each function.
func (a *arrivals) add(locks ...lockFunc) {
	for _, lock := range locks {
		number, ctx := a.came, timeout(a.t, 3*time.Minute)
		a.came++
		a.calls.Go(func() {
			l, err := lock(ctx, "a", WithFair())
			if !assert.NoError(a.t, err, "call %d", number) {
				return
			}
			a.mu.Lock()
			a.served = append(a.served, number)
			a.mu.Unlock()
			time.Sleep(a.hold)
			assert.NoError(a.t, l.Unlock(bg))
		})
		time.Sleep(a.gap)
	}
}

func (a *arrivals) requireInOrder() {
	a.t.Helper()
	a.calls.Wait()
	require.True(a.t, slices.IsSorted(a.served), "served out of order: %v", a.served)
}

// winnersOf lets all pools try at one instant, and counts those that succeed. The others must get
// ErrHeld.
func winnersOf(t *testing.T, pools []*Pool, try func(i int, p *Pool) error) (winners int) {
	t.Helper()
	errs := make([]error, len(pools))
	var calls sync.WaitGroup
	for i, p := range pools {
		calls.Go(func() { errs[i] = try(i, p) })
	}
	calls.Wait()
	for _, err := range errs {
		if err == nil {
			winners++
		} else {
			require.ErrorIs(t, err, ErrHeld)
		}
	}
	return winners
}

// loop locks and unlocks a resource until ctx ends, and says how often, and how long the longest
// wait was.
func loop(t *testing.T, ctx context.Context, p *Pool, hold time.Duration, opts ...LockOption) (n int, longest time.Duration) {
	for ctx.Err() == nil {
		began := time.Now()
		l, err := p.Lock(ctx, "a", opts...)
		if err != nil {
			break
		}
		longest = max(longest, time.Since(began))
		n++
		time.Sleep(hold)
		require.NoError(t, l.Unlock(bg))
	}
	return n, longest
}

// keepBusy runs n callers that repeat a step, until stop is called.
func keepBusy(n int, step func(ctx context.Context, caller int)) (stop func()) {
	ctx, cancel := context.WithCancel(bg)
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			for ctx.Err() == nil {
				step(ctx, i)
			}
		})
	}
	return func() { cancel(); callers.Wait() }
}

// useFor returns a function that holds the lock of a call for d, if it has got one.
func useFor(d time.Duration) func(*Lock, error) {
	return func(l *Lock, err error) {
		if err == nil {
			time.Sleep(d)
			_ = l.Unlock(bg)
		}
	}
}

// keepLocking takes a free lock twice a second. No call may fail, or wait for a faulty node.
func keepLocking(t *testing.T, p *Pool, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second / 2) {
		began := time.Now()
		require.NoError(t, unlocked(p.TryLock(bg, fmt.Sprint("free", began.UnixNano()))), "one name has cost two votes")
		require.Less(t, time.Since(began), defaultNodeTimeout/2)
	}
}

// longestPause locks and unlocks for a while, and returns the longest time without a lock.
func longestPause(p *Pool, d time.Duration) (longest time.Duration) {
	began, last := time.Now(), time.Now()
	for ; time.Since(began) < d; time.Sleep(250 * time.Millisecond) {
		if unlocked(p.TryLock(bg, "another")) == nil {
			longest, last = max(longest, time.Since(last)), time.Now()
		}
	}
	return max(longest, time.Since(last))
}
