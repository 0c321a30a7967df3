package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
)

// All calls for the resource should use the option, in all processes. Then they get the lock in the order in which they came.
func ExampleWithFair() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "concert-tickets", redlock.WithFair())
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	fmt.Println("our turn")
	// Output: our turn
}

// Three hosts start the same job at midnight. One of them runs it, even if it is done before the others ask.
func ExampleWithMinHold() {
	pool := openPool()
	defer pool.Close()

	ctx, cancel := context.WithTimeout(context.Background(), time.Second) // how long to wait
	defer cancel()
	lock, err := pool.Lock(ctx, "nightly-backup", redlock.WithMinHold(time.Minute))
	if errors.Is(err, redlock.ErrHeld) {
		return // another host runs the job
	}
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background()) // the nodes keep the lock for the rest of the minute

	fmt.Println("back up")
	// Output: back up
}

// Leader election. After a loss, Lead campaigns again.
func ExamplePool_Lead() {
	pool := openPool()
	defer pool.Close()

	err := pool.Lead(context.Background(), "scheduler", func(ctx context.Context) error {
		term := redlock.FromContext(ctx).Fence() // increases with each term
		return schedule(ctx, term)               // works until ctx is cancelled
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: leading, with a fencing token: true
}

func schedule(ctx context.Context, term uint64) error {
	fmt.Println("leading, with a fencing token:", term > 0)
	return ctx.Err()
}

// A read-write lock: readers share the resource, and exclude writers.
func ExamplePool_RLock() {
	pool := openPool()
	defer pool.Close()

	read, err := pool.RLock(context.Background(), "price-list")
	if err != nil {
		log.Fatal(err)
	}
	defer read.Unlock(context.Background())
	_, err = pool.TryLock(context.Background(), "price-list")
	fmt.Println("nobody can write now:", errors.Is(err, redlock.ErrHeld))
	// Output: nobody can write now: true
}

func ExampleLock_Handoff() {
	api, worker := openPool(), openPool()
	defer api.Close()
	defer worker.Close()
	messages := make(chan string, 1)

	// In the API: take the lock, and send it along with the message.
	lock, err := api.Lock(context.Background(), "order:17")
	if err != nil {
		log.Fatal(err)
	}
	handoff, err := lock.Handoff(context.Background(), time.Hour) // how long the message may take
	if err != nil {
		log.Fatal(err) // the lock is released
	}
	messages <- handoff

	// In the worker: continue under the same lock.
	lock, err = worker.Adopt(context.Background(), <-messages)
	if errors.Is(err, redlock.ErrHandoffSpent) { // a duplicate or late message: lock, and check whether the order is done
		lock, err = worker.Lock(context.Background(), "order:17")
	}
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())
	fmt.Println("the worker has", lock.Resources())
	// Output: the worker has [order:17]
}

// A reentrant lock: both functions lock the account, and one calls the other.
func ExampleWithNested() {
	pool := openPool()
	defer pool.Close()

	withdraw := func(ctx context.Context) error {
		return pool.Do(ctx, "account:42", func(ctx context.Context) error {
			fmt.Println("withdraw")
			return nil
		}, redlock.WithNested())
	}
	err := pool.Do(context.Background(), "account:42", func(ctx context.Context) error {
		return withdraw(ctx) // ctx carries the lock
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: withdraw
}
