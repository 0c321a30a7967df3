package integration_test

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In which order waiting calls of several processes are served.

// inTurn makes calls of the pools wait in order behind a lock, and returns the average time of a handover.
func inTurn(t *testing.T, pools ...*redlock.Pool) time.Duration {
	t.Helper()
	const n = 12
	l := mustLock(t, pools[0])
	order := make(chan int, n)
	for i := range n {
		p := pools[i%len(pools)]
		before := p.Stats().Waiting
		go func() {
			l, err := p.Lock(t.Context(), "a", never, redlock.WithFair())
			if err != nil && t.Context().Err() == nil {
				ifSlow(t, err).Error(err)
			}
			order <- i
			if err == nil {
				_ = l.Unlock(bg)
			}
		}()
		eventually(t, patience, "it waits", func() error { return is(p.Stats().Waiting > before) })
		<-time.After(50 * time.Millisecond) // by how much processes may read the nodes' clocks differently
	}
	began := time.Now()
	succeeds(t, l.Unlock(bg))
	var got []int
	for range n {
		select {
		case i := <-order:
			got = append(got, i)
		case <-time.After(patience):
			t.Fatalf("only %v got their turn", got)
		}
	}
	assert.True(timing.Sensitive(t), slices.IsSorted(got), "a caller that is slow to come or to answer loses its place: %v", got)
	return time.Since(began) / n
}

func TestWaitingInOrderWhateverTheNodesAre(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const distance = 20 * time.Millisecond
		proxies, far := r.behindProxies()
		proxies.delay(distance / 2)
		urls := r.URLs()
		reversed := slices.Clone(urls)
		slices.Reverse(reversed)
		for _, nodes := range []struct {
			name  string
			lists [][]string // of each process
			opts  []redlock.Option
			bound time.Duration // of a handover
		}{
			{"four", [][]string{urls[:4]}, nil, promptly},
			{"all of four", [][]string{urls[:4]}, []redlock.Option{redlock.WithQuorum(redlock.All)}, promptly},
			{"all of five", [][]string{urls}, []redlock.Option{redlock.WithQuorum(redlock.All)}, promptly},
			{"listed in another order by others", [][]string{urls, reversed, append(urls[2:5:5], urls[:2]...)}, nil, promptly},
			{"20 ms away", [][]string{far}, nil, 4 * distance},
		} {
			var pools []*redlock.Pool
			for i := range 3 {
				p := r.warmPoolOf(nodes.lists[i%len(nodes.lists)], nodes.opts...)
				pools = append(pools, p)
			}
			took := inTurn(t, pools...)
			t.Logf("%s: %v for a handover", nodes.name, took)
			assert.LessOrEqual(timing.Sensitive(t), took, nodes.bound, nodes.name)
			r.startOver()
		}
	})
}

func TestWaitingOutlivesRestarts(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		ps := r.ready(2)
		p, other := ps[0], ps[1]
		warm(t, p)
		warm(t, other)
		for _, opts := range [][]redlock.LockOption{{never}, {never, redlock.WithFair()}} {
			l := mustLock(t, p)
			w := awaits(t, other, opts...)
			r.eachHears(1)
			for i := range r.Len() { // and forget who waits
				r.Server(i).Restart()
				eventually(t, patience, "the lock is there again", func() error { return is(r.owners("lock:a", l.Token()) == r.Len() && r.steady(i) && l.Margin() == 2) })
			}
			r.eachHears(1)
			assert.LessOrEqual(timing.Sensitive(t), w.takes(l), onePoll+slack)
		}
	})
}

// A call waits for a lock of its own process while others come and go elsewhere.
func TestWaitingBehindALongLockOfItsOwnProcessIsNotPassedForLong(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p, before := r.pool(), r.pool()
		warm(t, p)
		for _, opts := range [][]redlock.LockOption{nil, {redlock.WithFair()}} {
			l := mustLock(t, before)
			long, w := awaits(t, p, opts...), awaits(t, p, opts...)
			succeeds(t, l.Unlock(bg))
			select {
			case l = <-long.got:
			case <-w.got: // Stats counts a call just before it enters its line
				timing.Sensitive(t).Fatal("the second call was first in line")
			}
			ctx, cancel := context.WithCancel(bg)
			var others sync.WaitGroup
			passed := atomic.Int64{}
			for range 3 {
				other := r.pool()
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
			succeeds(t, l.Unlock(bg))
			l = <-w.got
			first := passed.Load()
			cancel()
			others.Wait()
			succeeds(t, l.Unlock(bg))
			t.Logf("its turn after %v and %d others", w.at.Sub(began), first)
			assert.LessOrEqual(timing.Sensitive(t), w.at.Sub(began), onePoll)
			if opts != nil {
				require.Zero(t, first, "in order")
			}
		}
	})
}

// The nodes' clocks decide which call came first, even if the clock of a new process is ahead.
func TestWaitingInOrderGoesByTheNodesClocks(t *testing.T) {
	onClocks(t, func(t *testing.T, r *rig) {
		const wrong = 10 * time.Minute
		p := r.pool()
		r.step(-wrong, all...)
		warm(t, p)
		l := mustLock(t, p)
		r.owned(l, 5, nodeTimeout)
		first := awaits(t, r.pool(), never, redlock.WithFair())
		r.queued(1)
		r.eachHears(1) // otherwise others overtake it as if it were dead
		later := awaits(t, p, never, redlock.WithFair())
		succeeds(t, l.Unlock(bg))
		l = <-first.got
		require.Empty(t, later.got)
		assert.LessOrEqual(timing.Sensitive(t), later.takes(l), onePoll+slack, "it may not have been told: it came just before")
	})
}

// Five processes with many callers each ask hardly more than if each lock were free, and nobody starves.
func TestWaitingCostsHardlyMoreThanNotWaiting(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		const callers, each = 200, 3
		var pools []*redlock.Pool
		for range 5 {
			p := r.warmPool()
			pools = append(pools, p)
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
							ifSlow(t, err).Error(err)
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
	})
}
