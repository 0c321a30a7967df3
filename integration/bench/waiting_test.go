package bench

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// handovers measures the time from the moment at which another process begins to unlock until a
// waiting Lock returns here. Between these measurements it measures an uncontended Lock.
func handovers(b *testing.B, c contender, n int, settle time.Duration) (handed, alone []time.Duration) {
	other := start(b, c)
	_, l := c.locker(b)
	ctx := context.Background()
	for range n {
		other.say()
		require.Equal(b, "locked", other.hear())
		got := make(chan time.Time, 1)
		done := make(chan func() error, 1)
		go func() {
			unlock, err := l.lock(ctx, "wanted")
			got <- time.Now()
			if err != nil {
				b.Error(err)
			}
			done <- unlock
		}()
		time.Sleep(settle) // until it waits
		other.say()
		at, err := strconv.ParseInt(other.hear(), 10, 64)
		require.NoError(b, err)
		handed = append(handed, (<-got).Sub(time.Unix(0, at)))
		require.NoError(b, (<-done)())

		time.Sleep(settle)
		began := time.Now()
		unlock, err := l.lock(ctx, "alone")
		alone = append(alone, time.Since(began))
		require.NoError(b, err)
		require.NoError(b, unlock())
	}
	return handed, alone
}

// BenchmarkHandover measures the time from Unlock in one process to Lock in another that waits.
func BenchmarkHandover(b *testing.B) {
	set := startNodes(b)
	ours, alone := handovers(b, contender{URLs: set.URLs()}, 1000, 5*time.Millisecond)
	theirs, _ := handovers(b, contender{URLs: set.URLs(), Redsync: true}, 30, 20*time.Millisecond)
	t := newTable("Unlock to the waiter's Lock", "p50", "p99", "longest")
	for _, row := range []struct {
		name string
		all  []time.Duration
	}{{"redlock", ours}, {"one uncontended Lock", alone}, {"redsync FailFast", theirs}} {
		t.add(row.name, quantile(row.all, 0.5), quantile(row.all, 0.99), quantile(row.all, 1))
	}
	t.print()
	base := float64(quantile(alone, 0.5))
	b.ReportMetric(float64(quantile(ours, 0.5))/base, "p50_of_a_Lock")
	b.ReportMetric(float64(quantile(ours, 0.99))/base, "p99_of_a_Lock's_p50")
	b.ReportMetric(float64(quantile(theirs, 0.5))/float64(quantile(ours, 0.5)), "x_redsync")
}

// BenchmarkLocalWaiters measures 1 000 callers of one pool that lock one resource without a pause.
func BenchmarkLocalWaiters(b *testing.B) {
	_, l := newRedlock(b, startNodes(b).URLs())
	shared := locker{l.name, func(ctx context.Context, _ string) (func() error, error) { return l.lock(ctx, "wanted") }}
	s := measure(shared, 1000, 5*time.Second)
	t := newTable("locks/s", "Lock p50", "Lock p99", "failed")
	t.add(s.perSec, s.p50, s.p99, s.failed)
	t.print()
}

// BenchmarkIdleWaiters measures 10 000 calls that wait for 10 000 resources. Another process holds
// these.
func BenchmarkIdleWaiters(b *testing.B) {
	const n, watch = 10_000, 10 * time.Second
	set := startNodes(b)
	other := start(b, contender{URLs: set.URLs(), Hold: n})
	require.Equal(b, "held", other.hear())
	p, _ := newRedlock(b, set.URLs(), redlock.WithTTL(9*time.Second))
	routines, base := runtime.NumGoroutine(), memory()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { _, _ = p.Lock(ctx, fmt.Sprint("held-", i)) })
	}
	time.Sleep(5 * time.Second)
	require.Equal(b, n, p.Stats().Waiting)
	_, each := memory().each(base, n)
	more := runtime.NumGoroutine() - routines - n
	connections := 0
	for i := range set.Len() {
		list, err := set.Server(i).Client().ClientList(ctx).Result()
		require.NoError(b, err)
		for _, line := range strings.Split(list, "\n") {
			if sub := strings.Index(line, " sub="); sub > 0 && !strings.HasPrefix(line[sub:], " sub=0") {
				connections++
			}
		}
	}
	before, began := requests(p), time.Now()
	used := cores(watch)
	asked := float64(requests(p)-before) / time.Since(began).Seconds()
	cancel()
	wg.Wait()
	fmt.Printf("\n10 000 waiters on 10 000 held resources: %.3f cores, %.0f requests/s, %d subscribed connections, %d goroutines more, %.0f bytes each\n",
		used, asked, connections, more, each)
	b.ReportMetric(used, "cores")
	b.ReportMetric(float64(connections), "connections")
	b.ReportMetric(each, "B/waiter")
}
