// Load locks and unlocks with default settings, a resource for each caller. It prints the pairs per
// second.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock"
)

var byDo = flag.Bool("do", false, "call Do in place of Lock and Unlock")

func main() {
	prefix := flag.String("prefix", "lock:", "the key prefix")
	callers := flag.Int("callers", 1, "how many goroutines lock")
	first := flag.Bool("first", false, "open a new pool for each pair")
	flag.Parse()
	open := func() *redlock.Pool {
		pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","), redlock.WithKeyPrefix(*prefix))
		check(err)
		return pool
	}
	measure := func(d time.Duration) int64 { return firstPairs(open, d) }
	if !*first {
		pool := open()
		defer pool.Close()
		measure = func(d time.Duration) int64 { return load(pool, *callers, d) }
	}

	measure(200 * time.Millisecond) // connect and warm up
	began := time.Now()
	fmt.Println(float64(measure(800*time.Millisecond)) / time.Since(began).Seconds())
}

// load returns how many pairs the callers have made in d.
func load(pool *redlock.Pool, callers int, d time.Duration) int64 {
	var pairs atomic.Int64
	var stop atomic.Bool
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			resource, n := fmt.Sprint("account:", i), int64(0)
			for ; !stop.Load(); n++ {
				check(pair(context.Background(), pool, resource))
			}
			pairs.Add(n)
		})
	}
	time.Sleep(d)
	stop.Store(true)
	wg.Wait()
	return pairs.Load()
}

// firstPairs returns how often in d a pool was opened, made one pair, and was closed.
func firstPairs(open func() *redlock.Pool, d time.Duration) (pairs int64) {
	for end := time.Now().Add(d); time.Now().Before(end); pairs++ {
		pool := open()
		check(pair(context.Background(), pool, "account"))
		check(pool.Close())
	}
	return pairs
}

func pair(ctx context.Context, pool *redlock.Pool, resource string) error {
	if *byDo {
		return pool.Do(ctx, resource, func(context.Context) error { return nil })
	}
	lock, err := pool.Lock(ctx, resource)
	if err != nil {
		return err
	}
	return lock.Unlock(ctx)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
