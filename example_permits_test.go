package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// A bank allows two sessions at a time, over all hosts.
func ExampleWithPermits() {
	nodes, err := redlocktest.New(3) // embedded servers; give Open the URLs of yours
	if err != nil {
		panic(err)
	}
	defer nodes.Close()
	// The node timeout is for a busy test machine.
	pool, err := redlock.Open(nodes.URLs(), redlock.WithNodeTimeout(5*time.Second))
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	ctx := context.Background()

	began, finish, results := make(chan int), make(chan struct{}), make(chan error)
	download := func(_ context.Context, session int) error {
		began <- session
		<-finish
		return nil
	}

	fetchStatement := func(ctx context.Context) error {
		return pool.Do(ctx, "bank-sessions", func(ctx context.Context) error {
			// The permit is 0 or 1, and no other holder has that number.
			return download(ctx, redlock.FromContext(ctx).Permit())
		}, redlock.WithPermits(2), redlock.WithMaxWait(10*time.Second))
	}

	for range 2 {
		go func() { results <- fetchStatement(ctx) }()
	}
	a, b := <-began, <-began
	fmt.Println("sessions:", min(a, b), max(a, b))
	_, err = pool.TryLock(ctx, "bank-sessions", redlock.WithPermits(2))
	fmt.Println("a third is refused:", errors.Is(err, redlock.ErrHeld))
	close(finish)
	fmt.Println("error:", errors.Join(<-results, <-results))
	// Output:
	// sessions: 0 1
	// a third is refused: true
	// error: <nil>
}
