package bench

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// BenchmarkBurst measures 20 000 callers that each try once to lock a free resource, all at the same time. But for the TTL, the settings
// are the defaults. A lock with the default TTL is held until the burst is over. One with a short TTL is released at once: renewing so
// many so often would saturate the machine. redsync runs on rueidis, with FailFast and one try.
func BenchmarkBurst(b *testing.B) {
	const callers = 20_000
	t := newTable("round-trip times (ms)", "TTL", "variant", "acquired", "failed", "within", "most frequent error")
	defer t.print()
	for _, row := range []struct {
		name     string
		distance distance
		ttl      time.Duration
	}{
		{"0ms", distance{0}, defaultTTL},
		{"20ms", distance{20}, defaultTTL},
		{"160ms", distance{160}, defaultTTL},
		{"unequal,near-quorum", unequal, 2 * time.Second},
		{"unequal,far-quorum", distance{1, 2, 160, 160, 160}, 2 * time.Second},
	} {
		b.Run(fmt.Sprintf("%s,ttl=%v", row.name, row.ttl), func(b *testing.B) {
			urls := far(b, startNodes(b).URLs(), row.distance)
			run := func(l locker) (failed int) {
				warmUp(b, []locker{l}, 1)
				errs, took := burst(l, callers, row.ttl == defaultTTL)
				t.add([]int(row.distance), row.ttl.String(), l.name, callers-len(errs), len(errs), took, mostFrequent(errs))
				return len(errs)
			}
			p := openPool(b, urls, redlock.WithTTL(row.ttl))
			awaitAllNodes(b, p)
			failed := run(ours(p.TryLock))
			require.Less(b, failed, callers, "all calls failed")
			b.ReportMetric(float64(failed), "failed")
			_ = p.Close() // its undo requests would run beside redsync
			if selected(b, tryingRedsyncName) {
				run(tryingRedsync(b, urls, row.ttl))
			}
		})
	}
}

// burst returns the errors of the callers that did not get their lock, and how long it took until the last call returned. If keep is set,
// the locks are held until then.
func burst(l locker, callers int, keep bool) (errs []error, took time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	unlocks, errs := make([]func() error, callers), make([]error, callers)
	returned := make([]time.Duration, callers)
	var start time.Time // set before begin is closed
	var ready, done sync.WaitGroup
	begin := make(chan struct{})
	ready.Add(callers)
	for i, resource := range freeResources(callers) {
		done.Go(func() {
			ready.Done()
			<-begin
			unlock, err := l.lock(ctx, resource)
			errs[i], returned[i] = err, time.Since(start)
			if keep {
				unlocks[i] = unlock
			} else if err == nil {
				_ = unlock()
			}
		})
	}
	ready.Wait()
	start = time.Now()
	close(begin)
	done.Wait()

	for _, unlock := range unlocks {
		if unlock != nil {
			done.Go(func() { _ = unlock() })
		}
	}
	done.Wait()
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil }), slices.Max(returned)
}

// mostFrequent returns a cell with the most frequent innermost cause of errs.
func mostFrequent(errs []error) any {
	if len(errs) == 0 {
		return nil
	}
	counts, most := map[string]int{}, ""
	for _, err := range errs {
		text := err.Error()
		cause := strings.Join(strings.Fields(text[strings.LastIndex(text, ": ")+1:]), " ")
		if counts[cause]++; counts[cause] > counts[most] {
			most = cause
		}
	}
	return fmt.Sprintf("%.60s (%d)", most, counts[most])
}
