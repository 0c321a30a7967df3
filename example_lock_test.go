package redlock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/redlock/redlock"
)

func ExampleLock_Context() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "export", redlock.WithMaxHold(100*time.Millisecond))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	ctx := lock.Context() // pass it to everything that the lock protects
	<-ctx.Done()
	fmt.Println(context.Cause(ctx))
	// Output: redlock: lock on "export" lost: held for as long as WithMaxHold allows
}

func ExampleLock_Lost() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "import", redlock.WithMaxHold(100*time.Millisecond))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	for {
		select {
		case <-lock.Lost():
			fmt.Println("stop:", errors.Is(lock.Err(), redlock.ErrLost))
			return
		case <-time.After(10 * time.Millisecond):
			// import one row
		}
	}
	// Output: stop: true
}

func ExampleLock_Valid() {
	pool := openPool()
	defer pool.Close()

	lock, err := pool.Lock(context.Background(), "prices")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	for _, price := range []int{10, 20, 30} {
		if !lock.Valid() { // it asks no server, so check right before each write
			log.Fatal(lock.Err())
		}
		fmt.Println("write", price)
	}
	// Output:
	// write 10
	// write 20
	// write 30
}

// A process can be paused right before it writes. The lock cannot prevent that, but the store can refuse the late write: it compares the
// fence in the same statement.
func ExampleLock_Fence() {
	pool := openPool()
	defer pool.Close()
	var db *sql.DB // yours

	lock, err := pool.Lock(context.Background(), "account:42")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(context.Background())

	result, err := db.ExecContext(lock.Context(),
		"UPDATE accounts SET balance = balance - 100, fence = ? WHERE id = 42 AND fence <= ?", lock.Fence(), lock.Fence())
	if err != nil {
		log.Fatal(err)
	}
	if rows, _ := result.RowsAffected(); rows == 0 {
		log.Fatal("a later owner has written: stop")
	}
}

// A lease ends by itself unless you extend it. Other locks are renewed in the background and need no Extend.
func ExampleLock_Extend() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "upload", redlock.WithLease(5*time.Second))
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Unlock(ctx)

	before := lock.ValidUntil()
	switch err := lock.Extend(ctx); {
	case errors.Is(err, redlock.ErrNotExtended):
		fmt.Println("still held, but not for longer: finish, or retry")
	case err != nil:
		fmt.Println("stop:", err)
	default:
		fmt.Println("held for longer:", lock.ValidUntil().After(before))
	}
	// Output: held for longer: true
}

// Here the servers stop answering when the work is done.
func ExampleLock_Unlock() {
	pool := openPool()
	defer pool.Close()
	ctx := context.Background()

	lock, err := pool.Lock(ctx, "account:42")
	if err != nil {
		log.Fatal(err)
	}
	for _, n := range nodes().All() {
		n.Freeze()
		defer n.Thaw()
	}

	switch err := lock.Unlock(ctx); {
	case err == nil:
		fmt.Println("done")
	case errors.Is(err, redlock.ErrNotReleased):
		fmt.Println("done, but others may have to wait until the lock has expired")
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("the lock was lost before: check what was done")
	}
	// Output: done, but others may have to wait until the lock has expired
}
