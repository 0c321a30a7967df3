package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// Prefer Pool.Do. With a handle, it is up to you to run the work with Lock.Do, and to check the
// error of Unlock.
func ExamplePool_Lock() {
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
	importRows := func(context.Context) error {
		fmt.Println("importing")
		return nil
	}

	runImport := func(ctx context.Context) error {
		lock, err := pool.Lock(ctx, "import", redlock.WithMaxWait(10*time.Second))
		if err != nil {
			return err // it says who holds the lock, or why the nodes did not grant it
		}
		defer lock.Unlock(ctx)                    // for a panic; it works even if ctx has ended
		err = lock.Do(importRows)                 // its context ends if the lock is lost
		return errors.Join(err, lock.Unlock(ctx)) // Unlock may be the first to see a loss
	}

	switch err := runImport(context.Background()); {
	case err == nil:
		fmt.Println("done")
	case errors.Is(err, redlock.ErrLost):
		fmt.Println("check what was done:", err)
	default:
		fmt.Println(err)
	}
	// Output:
	// importing
	// done
}

func ExamplePool_TryLock() {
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
	refill := func(context.Context) error {
		fmt.Println("refilling")
		return nil
	}

	refresh := func(ctx context.Context) error {
		lock, err := pool.TryLock(ctx, "price-cache")
		if errors.Is(err, redlock.ErrHeld) {
			return nil // somebody else is refilling it
		}
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx) // if refill panics
		return errors.Join(lock.Do(refill), lock.Unlock(ctx))
	}
	if err := refresh(context.Background()); err != nil {
		fmt.Println(err)
	}
	// Output: refilling
}

// A refusal says who holds the resource.
func ExamplePool_TryLock_holder() {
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

	for _, worker := range []string{"worker-1", "worker-2"} {
		lock, err := pool.TryLock(ctx, "report", redlock.WithLabel(worker))
		var failed *redlock.QuorumError
		switch {
		case err == nil:
			defer lock.Unlock(ctx) // see Pool.Lock for the work in between
			fmt.Println(worker, "has the lock")
		case errors.Is(err, redlock.ErrHeld) && errors.As(err, &failed) && failed.Holder != nil:
			fmt.Println(worker, "finds it held by", failed.Holder.Label)
		default: // after ErrNoQuorum, nobody can know who holds it
			fmt.Println(err)
		}
	}
	// Output:
	// worker-1 has the lock
	// worker-2 finds it held by worker-1
}

// A lease ends by itself unless you extend it. Other locks are renewed in the background and need
// no Extend.
func ExampleLock_Extend() {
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

	err = pool.Do(context.Background(), "upload", func(ctx context.Context) error {
		for part := 1; part <= 2; part++ {
			if err := redlock.FromContext(ctx).Extend(ctx); err != nil {
				// After ErrNotExtended the lock is still held, but perhaps not for another part.
				return err
			}
			fmt.Println("part", part)
		}
		return nil
	}, redlock.WithLease(20*time.Second), redlock.WithMaxWait(10*time.Second))
	if err != nil {
		fmt.Println(err)
	}
	// Output:
	// part 1
	// part 2
}

// A read-write lock: readers share the resource, and exclude writers.
func ExamplePool_RLock() {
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
	render := func(ctx context.Context) error {
		_, err := pool.TryLock(redlock.Outside(ctx), "catalogue")
		fmt.Println("a writer is kept out:", errors.Is(err, redlock.ErrHeld))
		return nil
	}

	read := func(ctx context.Context) error {
		lock, err := pool.RLock(ctx, "catalogue", redlock.WithMaxWait(10*time.Second))
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx)                                // if render panics
		return errors.Join(lock.Do(render), lock.Unlock(ctx)) // after ErrLost, discard the result
	}
	fmt.Println("error:", read(context.Background()))
	// Output:
	// a writer is kept out: true
	// error: <nil>
}

// An API passes a lock to a worker. Each would be a process with a pool of its own.
func ExampleLock_Handoff() {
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
	messages := make(chan string, 1)
	send := func(_ context.Context, handoff string) error {
		messages <- handoff
		return nil
	}
	encodeUnlessDone := func(ctx context.Context) error {
		fmt.Println("the worker has", redlock.FromContext(ctx).Resources())
		return nil
	}

	// In the API: take the lock, and send it along with the message.
	submit := func(ctx context.Context) error {
		lock, err := pool.Lock(ctx, "video:17", redlock.WithMaxWait(10*time.Second))
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx) // does nothing after a handoff
		// If the message is lost, others wait for this minute.
		handoff, err := lock.Handoff(ctx, time.Minute)
		if err != nil {
			return err
		}
		return send(ctx, handoff)
	}

	// In the worker: continue under the same lock. After an error, have the message delivered
	// again.
	receive := func(ctx context.Context, handoff string) error {
		lock, err := pool.Adopt(ctx, handoff)
		if errors.Is(err, redlock.ErrHandoffSpent) { // a duplicate or late message
			lock, err = pool.Lock(ctx, "video:17", redlock.WithMaxWait(10*time.Second))
		}
		if err != nil {
			return err
		}
		defer lock.Unlock(ctx) // if the work panics
		return errors.Join(lock.Do(encodeUnlessDone), lock.Unlock(ctx))
	}

	if err := submit(context.Background()); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("error:", receive(context.Background(), <-messages))
	// Output:
	// the worker has [video:17]
	// error: <nil>
}
