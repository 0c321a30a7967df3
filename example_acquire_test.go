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

func ExamplePool_Lock() {
	pool := openPool()
	defer pool.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // how long to wait
	defer cancel()
	lock, err := pool.Lock(ctx, "account:42")
	if err != nil {
		log.Fatal(err) // it says who holds the lock, or why each node did not grant it
	}
	defer lock.Unlock(context.Background())

	fmt.Println("locked", lock.Resources())
	// Output: locked [account:42]
}

func ExamplePool_TryLock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	for range 2 {
		lock, err := pool.TryLock(ctx, "nightly-report")
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("somebody else does it")
		case errors.Is(err, redlock.ErrNoQuorum):
			fmt.Println("too few nodes answered, so nobody can know")
		case err != nil:
			log.Fatal(err)
		default:
			defer lock.Unlock(ctx)
			fmt.Println("we do it")
		}
	}
	// Output:
	// we do it
	// somebody else does it
}

func ExamplePool_MultiLock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	// Both accounts or none. The order does not matter, so two transfers cannot deadlock.
	lock, err := pool.MultiLock(ctx, []string{"account:7", "account:42"})
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	fmt.Println("locked", lock.Resources())
	// Output: locked [account:42 account:7]
}

// A payment service pays each invoice once, whatever fails in between. Here the lock is lost right after the money has moved.
func ExamplePool_Do() {
	pool := openPool(redlock.WithTTL(time.Second), redlock.WithNodeTimeout(250*time.Millisecond))
	defer pool.Close()
	books := &books{}
	ctx := context.Background()

	settle := func(invoice string) error {
		for {
			err := pool.Do(ctx, "invoice:"+invoice, func(ctx context.Context) error {
				if books.Paid(ctx, invoice) {
					return nil // by an earlier attempt, or by another process
				}
				return books.Pay(ctx, invoice) // pays and marks it as paid in one step, unless it is paid
			})
			if !errors.Is(err, redlock.ErrLost) {
				return err
			}
			fmt.Println("the lock was lost: check again")
		}
	}

	fmt.Println("error:", settle("42"))
	fmt.Println("payments:", books.payments)
	// Output:
	// the lock was lost: check again
	// error: <nil>
	// payments: 1
}

// books are those of a service whose Redis servers fail during the first payment.
type books struct{ payments int }

func (b *books) Paid(context.Context, string) bool { return b.payments > 0 }

func (b *books) Pay(ctx context.Context, _ string) error {
	b.payments++
	for _, n := range nodes().All() {
		n.Fail(redlocktest.BUSY)
		defer n.Fail("")
	}
	<-ctx.Done()
	return nil
}

func ExampleQuorumError() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "account:42", redlock.WithLabel("billing-7"))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	_, err = pool.TryLock(ctx, "account:42")
	var failed *redlock.QuorumError
	if errors.As(err, &failed) && failed.Holder != nil {
		fmt.Println("held by", failed.Holder.Label)
	}
	// failed.Nodes has the reason of each node that did not grant the lock.

	// Output: held by billing-7
}
