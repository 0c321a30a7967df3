package bench

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// BenchmarkHeld measures what held locks cost while the watchdog renews them. The bytes include a
// resource name and the caller's pointer to the lock. For 10 000 locks, it compares the processor
// time with that of redsync's Extend at the same interval.
func BenchmarkHeld(b *testing.B) {
	t := newTable("held locks", "nodes", "TTL", "bytes each (live)", "bytes each (in use)", "cores", "redsync's cores",
		"extra goroutines", "lost", "worst lateness")
	defer t.print()
	for _, row := range []struct {
		nodes   int
		n       int
		ttl     time.Duration
		watch   time.Duration // a multiple of the renewal interval
		redsync bool
	}{
		{nodes, 10_000, shortTTL, shortTTL, true},
		{nodes, 100_000, defaultTTL, defaultTTL / 3, false},
		{1, 100_000, defaultTTL, defaultTTL / 3, false},
		// For a million locks the default TTL would take 100 000 renewals a second, too many for
		// two cores.
		{nodes, 1_000_000, 2 * time.Minute, 40 * time.Second, false},
	} {
		b.Run(fmt.Sprintf("locks=%d,nodes=%d", row.n, row.nodes), func(b *testing.B) {
			set := servers.Start(b, row.nodes)
			redlocktest.Init(b, set.Clients()...)
			urls := set.URLs()
			p := openPool(b, urls, redlock.WithTTL(row.ttl), redlock.WithRestartGuard(max(row.ttl, defaultTTL)))
			awaitAllNodes(b, p)
			idle, base := runtime.NumGoroutine(), memory()
			locks := hold(b, p, row.n)
			acquired := time.Now()
			used := cores(row.watch)
			awaitRenewal(b, locks, acquired, row.ttl)
			live, inUse := memory().each(base, row.n)
			routines, lost, lateness := runtime.NumGoroutine()-idle, countLost(locks), p.Stats().MaxLateness
			require.Less(b, lost, row.n, "all locks were lost")
			_ = p.Close()

			var theirs any
			if row.redsync && selected(b, redsyncName+" rueidis") {
				theirs = fmt.Sprintf("%.3f", redsyncHeld(b, urls, row.n, row.ttl/3, row.watch))
			}
			t.add(row.n, row.nodes, row.ttl.String(), live, inUse, fmt.Sprintf("%.3f", used), theirs, routines, lost, lateness)
			b.ReportMetric(live, "B/held")
			b.ReportMetric(float64(lost), "lost")
		})
	}
}

// hold acquires n free resources, up to 512 at a time.
func hold(b testing.TB, p *redlock.Pool, n int, opts ...redlock.LockOption) []*redlock.Lock {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	locks := make([]*redlock.Lock, n)
	errs := make([]error, min(n, 512))
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for i := w; i < n && errs[w] == nil; i += len(errs) {
				locks[i], errs[w] = p.Lock(ctx, freeResources(1)[0], opts...)
			}
		})
	}
	wg.Wait()
	require.NoError(b, cmp.Or(errs...), "%d of %d locks are held, %d were lost", p.Stats().Held, n, p.Stats().Lost)
	return locks
}

func countLost(locks []*redlock.Lock) (lost int) {
	for _, l := range locks {
		if !l.Valid() {
			lost++
		}
	}
	return lost
}

// awaitRenewal returns once each lock has been renewed since the given time, or is lost.
func awaitRenewal(b testing.TB, locks []*redlock.Lock, since time.Time, ttl time.Duration) {
	require.Eventually(b, func() bool {
		for len(locks) > 0 && (!locks[0].Valid() || locks[0].ValidUntil().After(since.Add(ttl))) {
			locks = locks[1:]
		}
		return len(locks) == 0
	}, ttl, 100*time.Millisecond, "a lock was neither renewed nor lost")
}

// redsyncHeld returns how many cores redsync on rueidis uses for n locks. 64 goroutines share the
// work, and extend each lock once an interval.
func redsyncHeld(b testing.TB, urls []string, n int, interval, watch time.Duration) float64 {
	rs := onRueidis(b, urls)
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout+watch)
	defer cancel()
	var locked, done sync.WaitGroup
	var stop atomic.Bool
	for resources := range slices.Chunk(freeResources(n), n/64+1) {
		locked.Add(1)
		done.Go(func() {
			var own []*redsync.Mutex
			var err error
			for _, resource := range resources {
				m := rs.NewMutex(resource, redsync.WithExpiry(defaultTTL))
				own, err = append(own, m), cmp.Or(err, m.LockContext(ctx))
			}
			locked.Done()
			for tick := time.Tick(interval); err == nil && !stop.Load(); <-tick {
				for _, m := range own {
					if ok, why := m.ExtendContext(ctx); !ok {
						err = cmp.Or(err, why, redsync.ErrExtendFailed)
					}
				}
			}
			if err != nil {
				b.Errorf("redsync: %v", err)
			}
		})
	}
	locked.Wait()
	used := cores(watch)
	stop.Store(true)
	done.Wait()
	return used
}
