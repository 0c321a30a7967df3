// Load locks and unlocks with default settings, a resource for each caller. It prints the pairs per second and their p50 in microseconds.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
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
	measure := func(d time.Duration) []time.Duration { return firstPairs(open, d) }
	if !*first {
		pool := open()
		defer pool.Close()
		measure = func(d time.Duration) []time.Duration { return load(pool, *callers, d) }
	}

	measure(300 * time.Millisecond) // connect and warm up
	began := time.Now()
	times := measure(1500 * time.Millisecond)
	perSecond := float64(len(times)) / time.Since(began).Seconds()
	slices.Sort(times)
	fmt.Println(perSecond, times[len(times)/2].Seconds()*1e6)
}

// load returns how long each pair took.
func load(pool *redlock.Pool, callers int, d time.Duration) []time.Duration {
	ctx, end := context.Background(), time.Now().Add(d)
	times := make([][]time.Duration, callers)
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			resource := fmt.Sprint("account:", i)
			for began := time.Now(); began.Before(end); began = time.Now() {
				check(pair(ctx, pool, resource))
				times[i] = append(times[i], time.Since(began))
			}
		})
	}
	wg.Wait()
	return slices.Concat(times...)
}

// firstPairs returns how long it took each time to open a pool, and for its first pair.
func firstPairs(open func() *redlock.Pool, d time.Duration) (times []time.Duration) {
	end := time.Now().Add(d)
	for began := time.Now(); began.Before(end); began = time.Now() {
		pool := open()
		check(pair(context.Background(), pool, "account"))
		times = append(times, time.Since(began))
		check(pool.Close())
	}
	return times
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
