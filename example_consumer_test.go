package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// consume pays orders until ctx ends, and returns those that have to be delivered again. pay must
// be idempotent.
func consume(ctx context.Context, orders []string, pay func(context.Context, string) error) (again []string) {
	for i, order := range orders {
		err := pay(ctx, order)
		if errors.Is(err, context.Canceled) { // a shutdown
			return append(again, orders[i:]...)
		}
		if err != nil { // after ErrLost, for example, the order may be partly paid
			log.Printf("order %s: %v", order, err)
			again = append(again, order)
		}
	}
	return again
}

// A consumer loses the lock of one order, and goes on with the others.
func ExamplePool_Do_consumer() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	pool, err := redlock.Open(nodes.URLs())
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	ctx := context.Background() // in a service: signal.NotifyContext

	maxHold := map[string]time.Duration{"A": time.Minute, "B": 100 * time.Millisecond, "C": time.Minute}
	pay := func(ctx context.Context, order string) error {
		return pool.Do(ctx, "order:"+order, func(work context.Context) error {
			if order == "B" { // the bank hangs until the lock is lost
				<-work.Done()
				return work.Err()
			}
			fmt.Println("paid", order)
			return nil
		}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(maxHold[order]))
	}
	fmt.Println("deliver again:", consume(ctx, []string{"A", "B", "C"}, pay))
	// Output:
	// paid A
	// paid C
	// deliver again: [B]
}
