package bench

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// sample is the result of one variant in one closed-loop round.
type sample struct {
	pairs    int
	perSec   float64
	allocs   float64       // of the process, for each pair
	p50, p99 time.Duration // of Lock alone
	failed   int
}

// sideBySide lets the variants take turns in short closed-loop rounds, and returns each one's
// samples.
func sideBySide(b testing.TB, ls []locker, callers int) [][]sample {
	const each = 400 * time.Millisecond
	require.NotEmpty(b, ls, "%s matches no variant", onlyEnv)
	for _, l := range ls { // warm up
		measure(l, callers, each/2)
	}
	return alternate(ls, roundsOr(b, 7), func(l locker, _ int) sample {
		s := measure(l, callers, each)
		require.Positive(b, s.pairs, "%s: all %d calls failed", l.name, s.failed)
		return s
	})
}

// measure makes callers lock and unlock without a pause for d. Each cycles through resources of its
// own: with a single one, redsync's FailFast would wait for keys that it has left behind.
func measure(l locker, callers int, d time.Duration) sample {
	perCaller := max(8, 2048/callers)
	resources := freeResources(callers * perCaller)
	var stop atomic.Bool
	var wg sync.WaitGroup
	var mu sync.Mutex // guards took and s
	var took []time.Duration
	var s sample

	allocated, start := mallocs(), time.Now()
	for own := range slices.Chunk(resources, perCaller) {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), d+callTimeout)
			defer cancel()
			locks, failed := loop(ctx, l, own, &stop)
			mu.Lock()
			defer mu.Unlock()
			took, s.failed = append(took, locks...), s.failed+failed
		})
	}
	time.Sleep(d)
	stop.Store(true)
	wg.Wait()
	elapsed := time.Since(start)

	s.pairs = len(took)
	s.perSec = float64(s.pairs) / elapsed.Seconds()
	s.allocs = float64(mallocs()-allocated) / float64(s.pairs)
	s.p50, s.p99 = quantile(took, 0.5), quantile(took, 0.99)
	return s
}

func mallocs() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.Mallocs
}

// loop is one caller. It returns how long Lock took in each pair that succeeded, and the number of
// the others.
func loop(ctx context.Context, l locker, resources []string, stop *atomic.Bool) (took []time.Duration, failed int) {
	for i := 0; !stop.Load(); i++ {
		begin := time.Now()
		unlock, err := l.lock(ctx, resources[i%len(resources)])
		locked := time.Since(begin)
		if err != nil || unlock() != nil {
			failed++
			continue
		}
		took = append(took, locked)
	}
	return took, failed
}

type figure interface{ float64 | time.Duration }

func perSec(s sample) float64      { return s.perSec }
func allocations(s sample) float64 { return s.allocs }
func p50(s sample) time.Duration   { return s.p50 }
func p99(s sample) time.Duration   { return s.p99 }

func median[T figure](ss []sample, f func(sample) T) T {
	var vs []T
	for _, s := range ss {
		vs = append(vs, f(s))
	}
	slices.Sort(vs)
	return vs[len(vs)/2]
}

// ratios returns, for each round, a's figure divided by b's.
func ratios[T figure](a, b []sample, f func(sample) T) (rs []float64) {
	for i := range a {
		rs = append(rs, float64(f(a[i]))/float64(f(b[i])))
	}
	return rs
}

// ratio returns the median of ratios.
func ratio[T figure](a, b []sample, f func(sample) T) float64 {
	rs := ratios(a, b, f)
	slices.Sort(rs)
	return rs[len(rs)/2]
}

// failures returns the number of pairs that failed in all rounds.
func failures(ss []sample) (n int) {
	for _, s := range ss {
		n += s.failed
	}
	return n
}
