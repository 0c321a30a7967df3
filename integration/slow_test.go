package integration_test

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAHungNodeCostsNothing(t *testing.T) {
	hang := map[string]func(r *rig) (urls []string){
		"frozen": func(r *rig) []string {
			r.freeze(0)
			return r.URLs()
		},
		"black hole": func(r *rig) []string {
			proxies, urls := r.behindProxies()
			proxies[0].BlackHole(true)
			return urls
		},
	}
	for how, urls := range hang {
		subtest(t, how, onEvery, func(t *testing.T, r *rig) {
			long := []redlock.Option{redlock.WithTTL(time.Hour), redlock.WithRestartGuard(time.Hour)}
			warm(t, r.pool(long...)) // only the first pool of a keyspace waits for every node
			p := r.poolOf(urls(r), long...)
			var longest time.Duration
			timed := func(f func() error) {
				start := time.Now()
				require.NoError(t, f())
				longest = max(longest, time.Since(start))
			}
			for range 30 {
				var l *redlock.Lock
				timed(func() (err error) { l, err = p.Lock(bg, "a"); return err })
				timed(func() error { return l.Extend(bg) })
				timed(func() error { return l.Unlock(bg) })
			}
			t.Log("longest call:", longest)
			assert.Less(timing.Sensitive(t), longest, nodeTimeout/2, "nobody waits for the hung node")

			eventually(t, nodeTimeout+slack, "the node is out", func() error { return is(p.Stats().Nodes[0].Down != "") })
			n := p.Stats().Nodes[0]
			require.Contains(t, n.Down, "still connecting")
			require.Zero(t, n.Queued)
			require.LessOrEqual(t, n.Pipelines, uint64(3), "nothing piles up behind it")
		})
	}
}

func TestNodes160MillisecondsAwayWorkByDefault(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		proxies.delay(160 * time.Millisecond) // there and back
		p := r.poolOf(urls)
		l, err := p.TryLock(bg, "a")
		succeeds(t, err)
		succeeds(t, l.Extend(bg))
		succeeds(t, l.Unlock(bg))
		for _, n := range p.Stats().Nodes {
			assert.Zero(timing.Sensitive(t), n.Timeouts)
		}
	})
}

func TestAHungMajorityEndsWithTheCtx(t *testing.T) { runScenario(t, scenario.HungMajority) }

func TestACancelledAcquireIsBackAtOnceAndUndone(t *testing.T) {
	runScenario(t, scenario.CanceledAcquire)
}

func TestSlowNodesDoNotSlowManyCallers(t *testing.T) { // benchmarks hold it to 1.5 x
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls, redlock.WithNodeTimeout(time.Second))
		healthy, calm := load(t, p, 200)
		proxies[0].Delay(200 * time.Millisecond)
		proxies[1].Delay(2 * time.Second)
		slow, busy := load(t, p, 200)
		proxies[0].Delay(0)
		proxies[1].Delay(0)
		ratio := float64(slow) / float64(healthy)
		t.Logf("p99 of Lock + Unlock: %v healthy, %v with two slow nodes: %.2f x; goroutines: %d, %d",
			healthy, slow, ratio, calm, busy)
		require.LessOrEqual(t, busy, calm+30, "a slow node holds no goroutines") // each new connection has some in its proxy
		assert.LessOrEqual(timing.Sensitive(t), ratio, 3.0, "the callers are slowed")
	})
}

// load makes callers lock and unlock ten times a second, each on its own resource. It returns the 99th percentile of
// Lock + Unlock and the largest number of goroutines.
func load(t *testing.T, p *redlock.Pool, callers int) (p99 time.Duration, goroutines int) {
	t.Helper()
	var mu sync.Mutex
	var took []time.Duration
	var wg sync.WaitGroup
	end := time.Now().Add(1500 * time.Millisecond)
	for i := range callers {
		wg.Go(func() {
			tick := time.NewTicker(100 * time.Millisecond)
			defer tick.Stop()
			for ; time.Now().Before(end); <-tick.C {
				start := time.Now()
				if err := unlocked(p.Lock(bg, fmt.Sprint("r", i))); err != nil {
					ifSlow(t, err).Error(err)
					return
				}
				mu.Lock()
				took = append(took, time.Since(start))
				mu.Unlock()
			}
		})
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for ; time.Now().Before(end); <-tick.C {
		goroutines = max(goroutines, runtime.NumGoroutine())
	}
	wg.Wait()
	require.NotEmpty(t, took)
	return percentile(took, 0.99), goroutines
}

func TestAMajorityFrozenDuringAcquireLeavesNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const ttl = 4500 * time.Millisecond // longer than an undo may take, so that no key is gone by itself
		p := r.warmPool(redlock.WithTTL(ttl))

		// Somebody locks and unlocks all the time, so that the freeze meets acquires under way.
		ctx, stop := context.WithCancel(bg)
		var busy sync.WaitGroup
		busy.Go(func() {
			for ctx.Err() == nil {
				l, err := p.TryLock(bg, "busy")
				if err != nil {
					continue
				}
				if left := time.Until(l.ValidUntil()); left < ttl/2 {
					t.Errorf("a lock with %v left", left)
				}
				_ = l.Unlock(bg)
			}
		})
		defer busy.Wait()
		defer stop()
		r.freeze(majority...)
		thawAt := time.Now().Add(ttl * 3 / 2)
		for time.Now().Before(thawAt) {
			within(t, nodeTimeout+50*time.Millisecond, "TryLock", func() {
				requireNoQuorum(t, p, "a")
			})
		}
		stop()
		busy.Wait()
		r.thaw(majority...)
		r.gone()
	})
}
