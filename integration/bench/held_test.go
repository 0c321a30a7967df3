package bench

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// cpu returns the processor time that this process has used.
func cpu() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// memory returns the size of heap and stacks after a garbage collection.
func memory() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse + m.StackInuse
}

// BenchmarkHeld keeps 10 000 locks of TTL 9 s alive, by the watchdog and by redsync's Extend every 3 s.
func BenchmarkHeld(b *testing.B) {
	const n, watch = 10_000, 18 * time.Second
	set := startNodes(b)
	ctx := context.Background()

	p, _ := newRedlock(b, set.URLs())
	l, err := p.Lock(ctx, "first")
	require.NoError(b, err)
	require.NoError(b, l.Unlock(ctx))
	idle, base := runtime.NumGoroutine(), memory()
	locks := make([]*redlock.Lock, n)
	for i := range locks {
		locks[i], err = p.Lock(ctx, fmt.Sprintf("held-%d", i))
		require.NoError(b, err)
	}
	time.Sleep(3 * time.Second)
	each := float64(memory()-base) / n
	begin, start := cpu(), time.Now()
	time.Sleep(watch)
	ours := float64(cpu()-begin) / float64(time.Since(start))
	routines := runtime.NumGoroutine() - idle
	for _, l := range locks {
		require.True(b, l.Valid())
	}
	stats := p.Stats()
	require.NoError(b, p.Close())

	theirs := redsyncHeld(b, set.URLs(), n, watch)
	fmt.Println(ours, theirs, each, routines, stats.Lost)
}

// redsyncHeld returns how many cores redsync uses for n locks. 64 goroutines share the work and extend each lock every
// 3 s.
func redsyncHeld(b *testing.B, urls []string, n int, watch time.Duration) float64 {
	rs := onGoRedis(b, urls, 1)
	var all []*redsync.Mutex
	for i := range n {
		m := rs.NewMutex(fmt.Sprintf("redsync:held-%d", i), redsync.WithExpiry(30*time.Second))
		require.NoError(b, m.Lock())
		all = append(all, m)
	}
	const workers, every = 64, 3 * time.Second
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			tick := time.NewTicker(every)
			defer tick.Stop()
			for {
				for i := w; i < n; i += workers {
					if ok, err := all[i].Extend(); !ok {
						b.Errorf("redsync lost one: %v", err)
						return
					}
				}
				select {
				case <-stop:
					return
				case <-tick.C:
				}
			}
		})
	}
	time.Sleep(every)
	begin, start := cpu(), time.Now()
	time.Sleep(watch)
	cores := float64(cpu()-begin) / float64(time.Since(start))
	close(stop)
	wg.Wait()
	return cores
}
