package locking

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inTurn makes calls of the pools wait in order behind a lock, and returns the average time of a
// handover.
func inTurn(t *testing.T, pools ...*redlock.Pool) time.Duration {
	t.Helper()
	const n = 12
	l := MustLock(t, pools[0])
	order := make(chan int, n)
	for i := range n {
		p := pools[i%len(pools)]
		before := p.Stats().Waiting
		go func() {
			l, err := p.Lock(t.Context(), "a", Never, redlock.WithFair())
			if err != nil && t.Context().Err() == nil {
				IfSlow(t, err).Error(err)
			}
			order <- i
			if err == nil {
				_ = l.Unlock(bg)
			}
		}()
		Until(t, "it waits", func() bool { return p.Stats().Waiting > before })
		// Processes may read the nodes' clocks differently by this much.
		<-time.After(50 * time.Millisecond)
	}
	began := time.Now()
	Succeeds(t, l.Unlock(bg))
	var got []int
	for range n {
		select {
		case i := <-order:
			got = append(got, i)
		case <-time.After(Patience):
			t.Fatalf("only %v got their turn", got)
		}
	}
	assert.True(timing.Sensitive(t), slices.IsSorted(got), "a caller that is slow to come or to answer loses its place: %v", got)
	return time.Since(began) / n
}

func TestWaitingInOrderWhateverTheNodesAre(t *testing.T) {
	everyNode := []redlock.Option{redlock.WithQuorum(redlock.All)}
	for name, nodes := range map[string]struct {
		lists [][]int // of each process
		opts  []redlock.Option
		delay time.Duration
		bound time.Duration // of a wake-up
	}{
		"four":                              {[][]int{All[:4]}, nil, 0, Promptly},
		"all of four":                       {[][]int{All[:4]}, everyNode, 0, Promptly},
		"all of five":                       {[][]int{All}, everyNode, 0, Promptly},
		"listed in another order by others": {[][]int{All, {4, 3, 2, 1, 0}, {2, 3, 4, 0, 1}}, nil, 0, Promptly},
		"far away":                          {[][]int{All}, nil, 10 * time.Millisecond, 80 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			r := NewRig(t, Timed)
			proxies, urls := r.BehindProxies()
			proxies.Delay(nodes.delay)
			var pools []*redlock.Pool
			for i := range 3 {
				var list []string
				for _, server := range nodes.lists[i%len(nodes.lists)] {
					list = append(list, urls[server])
				}
				pools = append(pools, r.WarmPoolOf(list, nodes.opts...))
			}
			OnTime(t, inTurn(t, pools...), nodes.bound, "a wake-up on average")
		})
	}
}

// A call waits for a lock of its own process while others come and go elsewhere.
func TestWaitingBehindALongLockOfItsOwnProcessIsNotPassedForLong(t *testing.T) {
	r := NewRig(t, Timed)
	p, before := r.Pool(), r.Pool()
	Warm(t, p)
	for _, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}} {
		l := MustLock(t, before)
		long, w := StartWaiter(t, p, opts...), StartWaiter(t, p, opts...)
		Succeeds(t, l.Unlock(bg))
		select {
		case l = <-long.Got:
		case <-w.Got: // Stats counts a call just before it enters its line
			timing.Sensitive(t).Fatal("the second call was first in line")
		}
		ctx, cancel := context.WithCancel(bg)
		var others sync.WaitGroup
		passed := atomic.Int64{}
		for range 3 {
			other := r.Pool()
			for range 5 {
				others.Go(func() {
					for ctx.Err() == nil {
						if l, err := other.Lock(ctx, "a", opts...); err == nil {
							passed.Add(1)
							_ = l.Unlock(bg)
						}
					}
				})
			}
		}
		<-time.After(2 * time.Second)
		began := time.Now()
		Succeeds(t, l.Unlock(bg))
		l = <-w.Got
		first := passed.Load()
		cancel()
		others.Wait()
		Succeeds(t, l.Unlock(bg))
		t.Logf("its turn after %v and %d others", w.At.Sub(began), first)
		OnTime(t, w.At.Sub(began), OnePoll, "its turn")
		if opts != nil {
			require.Zero(t, first, "in order")
		}
	}
}

// The nodes' clocks decide which call came first, even if the clock of a new process is ahead.
func TestWaitingInOrderGoesByTheNodesClocks(t *testing.T) {
	r := NewRig(t, Timed, Clocks)
	const wrong = 10 * time.Minute
	p := r.Pool()
	r.Step(-wrong, All...)
	Warm(t, p)
	l := MustLock(t, p)
	r.AwaitOwners(l, 5)
	first := StartWaiter(t, r.Pool(), Never, redlock.WithFair())
	r.AwaitQueued(1, 3)
	r.AwaitSubscribers(1) // otherwise others overtake it as if it were dead
	later := StartWaiter(t, p, Never, redlock.WithFair())
	Succeeds(t, l.Unlock(bg))
	l = <-first.Got
	require.Empty(t, later.Got)
	later.Takes(l, OnePoll+Slack) // it may not have been told: it came just before
}

// Five processes with many callers each ask hardly more than if each lock were free, and nobody
// starves.
func TestWaitingCostsHardlyMoreThanNotWaiting(t *testing.T) {
	r := NewRig(t, Timed)
	const callers, each = 200, 3
	var pools []*redlock.Pool
	for range 5 {
		pools = append(pools, r.WarmPool())
	}
	requests := func() (n uint64) {
		for _, p := range pools {
			for _, node := range p.Stats().Nodes {
				n += node.Requests
			}
		}
		return n
	}
	before := requests()
	var mu sync.Mutex
	var waits []time.Duration
	var running sync.WaitGroup
	for _, p := range pools {
		for range callers {
			running.Go(func() {
				for range each {
					began := time.Now()
					l, err := p.Lock(bg, "a")
					if err != nil {
						IfSlow(t, err).Error(err)
						return
					}
					took := time.Since(began)
					_ = l.Unlock(bg)
					mu.Lock()
					waits = append(waits, took)
					mu.Unlock()
				}
			})
		}
	}
	running.Wait()
	locks := len(pools) * callers * each
	cost := float64(requests()-before) / float64(2*r.Len()*locks)
	t.Logf("%.2f times the requests of a free lock; waits: p50 %v, at worst %v", cost, percentile(waits, 0.5), waits[len(waits)-1])
	require.Len(t, waits, locks)
	assert.LessOrEqual(timing.Sensitive(t), cost, 1.2)
}

// The first waiter is farther away than an offer lasts, and the others are next to the servers.
func TestCallsOfEveryKindAreServedInOrderAfterADeadHolder(t *testing.T) {
	r := NewRig(t, Timed, Processes)
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	patient, fair := redlock.WithNodeTimeout(2*time.Second), redlock.WithFair()
	proxies, urls := r.BehindProxies()
	far, near, other := r.WarmPoolOf(urls, patient), r.WarmPoolOf(r.LeastUser(LeastCommands), patient), r.WarmPool(patient)
	proxies.Delay(250 * time.Millisecond)
	r.Do(All, "SET", "lock:a", "dead", "PX", time.Minute.Milliseconds())

	calls := []func() (*redlock.Lock, error){
		func() (*redlock.Lock, error) { return far.Lock(ctx, "a", fair) },
		func() (*redlock.Lock, error) { return near.RLock(ctx, "a", fair, redlock.WithMaxHold(time.Minute)) },
		func() (*redlock.Lock, error) { return other.MultiLock(ctx, []string{"a", "b"}, fair) },
		func() (*redlock.Lock, error) { return other.RLock(ctx, "a", fair) },
		func() (*redlock.Lock, error) { return near.Lock(ctx, "a", fair, redlock.WithLease(20*time.Second)) },
	}
	fences, errs := make([]uint64, len(calls)), make([]error, len(calls))
	var mu sync.Mutex
	var owners []*redlock.Lock // in the order of ownership
	var served sync.WaitGroup
	for i, call := range calls {
		served.Go(func() {
			l, err := call()
			if errs[i] = err; err == nil {
				mu.Lock()
				owners = append(owners, l)
				mu.Unlock()
				fences[i], errs[i] = l.Fence(), l.Unlock(bg)
			}
		})
		Eventually(t, "Inspect lists the call", func() error {
			h, err := other.Inspect(ctx, "a")
			return Is(err == nil && len(h.Waiting) == i+1)
		})
		time.Sleep(100 * time.Millisecond) // closer arrivals may swap
	}
	r.Do(All, "PEXPIRE", "lock:a", 1)
	served.Wait()
	proxies.Delay(0)
	for _, err := range errs {
		Succeeds(t, err)
	}
	require.Len(t, slices.Compact(slices.Sorted(slices.Values(fences))), len(calls), "two owners with one fence")
	for i, later := range owners {
		for _, earlier := range owners[:i] {
			require.True(t, earlier.Fence() < later.Fence() || earlier.Reads() && later.Reads(), "a fence has fallen: %v", fences)
		}
	}
	assert.IsIncreasing(timing.Sensitive(t), fences, "the calls were served out of order")
}
