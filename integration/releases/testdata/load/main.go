// Load takes locks with default settings, and prints one number: the calls per second, or with
// -held the bytes of heap for each held lock. No two callers share a resource.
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

var (
	prefix   = flag.String("prefix", "lock:", "the key prefix")
	database = flag.String("database", "", "the DSN of PostgreSQL, for -pay")
	callers  = flag.Int("callers", 1, "how many goroutines lock")
	byDo     = flag.Bool("do", false, "call Do in place of Lock and Unlock")
	pay      = flag.Bool("pay", false, "make the README's payment")
	first    = flag.Bool("first", false, "open a new pool for each call")
	held     = flag.Bool("held", false, "measure the heap")
	ctxKind  = flag.String("ctx", "background", `or each call has a ctx of its own, with "cancel" or a "deadline"`)
)

func main() {
	flag.Parse()
	if *first {
		fmt.Println(perSecond(firstCalls))
		return
	}
	pool := open()
	defer pool.Close()
	switch {
	case *held:
		fmt.Println(bytesPerHeldLock(pool))
	case *pay:
		fmt.Println(perSecond(inParallel(payments(pool))))
	default:
		fmt.Println(perSecond(inParallel(func(account string, _ int64) { underLock(pool, account, nothing) })))
	}
}

func open() *redlock.Pool {
	pool, err := redlock.Open(strings.Split(os.Getenv("REDLOCK_NODES"), ","), redlock.WithKeyPrefix(*prefix))
	check(err)
	return pool
}

// A load makes calls for d, and returns their number.
type load func(d time.Duration) int64

func perSecond(run load) float64 {
	run(200 * time.Millisecond) // connect and warm up
	began := time.Now()
	return float64(run(800*time.Millisecond)) / time.Since(began).Seconds()
}

// inParallel lets each caller repeat a call with its own account, and the number of its calls.
func inParallel(call func(account string, n int64)) load {
	return func(d time.Duration) int64 {
		var calls atomic.Int64
		var stop atomic.Bool
		var wg sync.WaitGroup
		for i := range *callers {
			wg.Go(func() {
				account, n := fmt.Sprint("account:", i), int64(0)
				for ; !stop.Load(); n++ {
					call(account, n)
				}
				calls.Add(n)
			})
		}
		time.Sleep(d)
		stop.Store(true)
		wg.Wait()
		return calls.Load()
	}
}

// firstCalls opens a pool for each call, and closes it.
func firstCalls(d time.Duration) (calls int64) {
	for end := time.Now().Add(d); time.Now().Before(end); calls++ {
		pool := open()
		underLock(pool, "account", nothing)
		check(pool.Close())
	}
	return calls
}

func underLock(pool *redlock.Pool, resource string, work func(context.Context) error) {
	ctx, cancel := callContext()
	defer cancel()
	if *byDo {
		check(pool.Do(ctx, resource, work))
		return
	}
	lock, err := pool.Lock(ctx, resource)
	check(err)
	check(work(ctx))
	check(lock.Unlock(ctx))
}

func nothing(context.Context) error { return nil }

func callContext() (context.Context, context.CancelFunc) {
	switch *ctxKind {
	case "cancel":
		return context.WithCancel(context.Background())
	case "deadline":
		return context.WithTimeout(context.Background(), time.Minute)
	}
	return context.Background(), func() {}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
