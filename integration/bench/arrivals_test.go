package bench

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	// callTimeout bounds a pair.
	callTimeout = 10 * time.Second

	// maxOutstanding bounds the pairs under way in an open loop. An arrival beyond it is not made,
	// and counts as failed.
	maxOutstanding = 5000

	// wakeUpAllowance is how long the generator may take to wake up. A pair's latency counts from
	// when it is dispatched, but at the latest from this long after its planned arrival. So the
	// timer's jitter does not dilute ratios, and a stalled process omits nothing.
	wakeUpAllowance = 200 * time.Microsecond
)

// poisson returns the arrival times of a Poisson process during d. The same arguments give the same
// schedule.
func poisson(rate int, d time.Duration, seed int) []time.Duration {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(rate)))
	gap := func() time.Duration { return time.Duration(random.ExpFloat64() / float64(rate) * float64(time.Second)) }
	var arrivals []time.Duration
	for at := gap(); at < d; at += gap() {
		arrivals = append(arrivals, at)
	}
	return arrivals
}

// latencies is the result of one variant in open-loop rounds.
type latencies struct {
	pairs   []time.Duration // of those that succeeded
	failed  int
	elapsed time.Duration // until the last pair of each round ended
}

func (l latencies) p50() time.Duration { return quantile(l.pairs, 0.5) }
func (l latencies) p99() time.Duration { return quantile(l.pairs, 0.99) }

// offerTogether offers each variant a schedule of its own, all at the same time. A stall of the
// machine then delays them alike, whereas in turns it would set the p99 of one of them.
func offerTogether(b testing.TB, ls []locker, rate int, d time.Duration) []latencies {
	all := make([]latencies, len(ls))
	var wg sync.WaitGroup
	for i, l := range ls {
		sleepUntil := newAlarm(b)
		wg.Go(func() { all[i] = offer(l, poisson(rate, d, i), sleepUntil) })
	}
	wg.Wait()
	return all
}

// offerInTurns offers each variant the same schedules, in rounds of length each. It returns each
// one's samples of all rounds.
func offerInTurns(b testing.TB, ls []locker, rate, rounds int, each time.Duration) []latencies {
	sleepUntil := newAlarm(b)
	pooled := make([]latencies, len(ls))
	for i, results := range alternate(ls, rounds, func(l locker, round int) latencies {
		return offer(l, poisson(rate, each, round), sleepUntil)
	}) {
		for _, r := range results {
			pooled[i] = latencies{append(pooled[i].pairs, r.pairs...), pooled[i].failed + r.failed, pooled[i].elapsed + r.elapsed}
		}
	}
	return pooled
}

// offer starts a pair on a free resource at each arrival, whether or not earlier ones have ended.
// It returns once all have.
func offer(l locker, arrivals []time.Duration, sleepUntil func(time.Time)) latencies {
	resources := freeResources(len(arrivals))
	took := make([]time.Duration, len(arrivals)) // 0: failed
	var outstanding atomic.Int64
	var wg sync.WaitGroup
	start := time.Now()
	for i, at := range arrivals {
		sleepUntil(start.Add(at))
		began := min(time.Since(start), at+wakeUpAllowance)
		if outstanding.Load() >= maxOutstanding {
			continue
		}
		outstanding.Add(1)
		wg.Go(func() {
			defer outstanding.Add(-1)
			if pair(l, resources[i]) == nil {
				took[i] = time.Since(start) - began
			}
		})
	}
	wg.Wait()

	out := latencies{elapsed: time.Since(start)}
	for _, d := range took {
		if d == 0 {
			out.failed++
		} else {
			out.pairs = append(out.pairs, d)
		}
	}
	return out
}

// pair locks and unlocks a resource.
func pair(l locker, resource string) error {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	unlock, err := l.lock(ctx, resource)
	if err != nil {
		return err
	}
	return unlock()
}

// warmUp makes n pairs at once with each variant, which loads the scripts. It fails the benchmark
// if none of them succeeds.
func warmUp(b testing.TB, ls []locker, n int) {
	for _, l := range ls {
		if len(offer(l, make([]time.Duration, n), func(time.Time) {}).pairs) == 0 {
			b.Fatalf("%s: all %d calls failed; one more returns: %v", l.name, n, pair(l, freeResources(1)[0]))
		}
	}
}
