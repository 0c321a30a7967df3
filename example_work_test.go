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

// Do waits for the resource, runs the function, and unlocks. The function's error is Do's.
func ExamplePool_Do() {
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
	errSoldOut := errors.New("sold out")
	seats := 1

	for _, customer := range []string{"first", "second"} {
		err := pool.Do(context.Background(), "concert:42", func(ctx context.Context) error {
			if seats == 0 { // pass ctx to all protected work: it ends if the lock is lost
				return errSoldOut
			}
			seats--
			return nil
		}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(time.Minute))
		switch {
		case err == nil:
			fmt.Println(customer, "has a seat")
		case errors.Is(err, errSoldOut):
			fmt.Println(customer, "has no seat:", err)
		case errors.Is(err, redlock.ErrHeld), errors.Is(err, redlock.ErrNoQuorum): // the function has not run
			fmt.Println(customer, "can try again:", err)
		default: // ErrLost, or a write whose outcome is unknown
			fmt.Println(customer, "may have a seat; check before you retry:", err)
		}
	}
	// Output:
	// first has a seat
	// second has no seat: sold out
}

// The caller hangs up halfway. The work has a grace to finish, and the lock is released after it.
func ExamplePool_Do_hangUp() {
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
	request, hangUp := context.WithCancel(context.Background())
	defer hangUp()

	err = pool.Do(request, "document:17", func(ctx context.Context) error {
		hangUp()
		fmt.Println("the request:", request.Err())
		fmt.Println("the work:", ctx.Err())
		return nil
	}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(time.Minute))
	if err != nil {
		fmt.Println(err)
	}
	// Output:
	// the request: context canceled
	// the work: <nil>
}

// A schema migration may take an hour, and must not be cut in half. The caller's deadline limits
// only the wait.
func ExampleWithRunToCompletion() {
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
	startup, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	err = pool.Do(startup, "migrations", func(ctx context.Context) error {
		_, hasDeadline := ctx.Deadline()
		fmt.Println("the work has the caller's deadline:", hasDeadline)
		return nil
	}, redlock.WithRunToCompletion(), redlock.WithMaxHold(2*time.Hour))
	if err != nil {
		fmt.Println(err)
	}
	// Output: the work has the caller's deadline: false
}

// Both folders are locked, or neither. Their order does not matter, so two moves cannot deadlock.
func ExamplePool_MultiDo() {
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

	err = pool.MultiDo(context.Background(), []string{"folder:inbox", "folder:archive"}, func(ctx context.Context) error {
		fmt.Println("moving a file under", redlock.FromContext(ctx).Resources())
		return nil
	}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(time.Minute))
	if err != nil {
		fmt.Println(err)
	}
	// Output: moving a file under [folder:archive folder:inbox]
}

// An import may hold its lock for ten seconds, and is told to stop early enough to save its
// position.
func ExampleWithGrace() {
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

	err = pool.Do(context.Background(), "import", func(ctx context.Context) error {
		<-ctx.Done() // import rows until then
		fmt.Println("told to stop:", errors.Is(context.Cause(ctx), redlock.ErrLost))
		if err := redlock.FromContext(ctx).Err(); err != nil {
			return err // the lock has ended, and somebody else may import by now
		}
		fmt.Println("saving the position")
		return nil
	}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(10*time.Second), redlock.WithGrace(9*time.Second))
	if err != nil {
		fmt.Println(err)
	}
	// Output:
	// told to stop: true
	// saving the position
}

// Leader election. After a loss, Lead campaigns again by itself. After an error of the function,
// the loop does.
func ExamplePool_Lead() {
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
	ctx, stop := context.WithCancel(context.Background()) // in a service: signal.NotifyContext
	defer stop()
	terms := 0
	schedule := func(ctx context.Context, term uint64) error {
		fmt.Println("leading, with a fencing token:", term > 0)
		if terms++; terms == 1 {
			return errors.New("the database is restarting")
		}
		stop()
		<-ctx.Done()
		return nil
	}

	for {
		err := pool.Lead(ctx, "scheduler", func(ctx context.Context) error {
			term := redlock.FromContext(ctx).Fence() // rises with each term: send it with each write
			// schedule works until ctx ends, and returns nil once all its work has stopped.
			return schedule(ctx, term)
		})
		if ctx.Err() != nil || errors.Is(err, redlock.ErrClosed) {
			break
		}
		log.Print("the leader has stopped: ", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
		}
	}
	// Output:
	// leading, with a fencing token: true
	// leading, with a fencing token: true
}

// Several hosts start the same job at midnight. One of them runs it, even if it is done or has
// crashed before the others ask.
func ExampleWithOnce() {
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
	sendNewsletter := func(context.Context) error {
		fmt.Println("sending")
		return nil
	}

	for range 2 {
		err := pool.Do(ctx, "newsletter", sendNewsletter,
			redlock.WithOnce(22*time.Hour), redlock.WithMaxHold(12*time.Hour), redlock.WithRunToCompletion())
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("another host has today's run")
		case err != nil:
			log.Print("today's run may be missing or incomplete: ", err)
		}
	}
	// Output:
	// sending
	// another host has today's run
}

// A reentrant lock: both functions lock the document, and one calls the other.
func ExampleWithNested() {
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
	ctx := context.Background()

	save := func(ctx context.Context) error {
		return pool.Do(ctx, "document:17", func(ctx context.Context) error {
			fmt.Println("saving")
			return nil
		}, redlock.WithNested(), redlock.WithMaxWait(10*time.Second))
	}
	err = pool.Do(ctx, "document:17", func(ctx context.Context) error {
		return save(ctx) // ctx carries the lock
	}, redlock.WithMaxWait(10*time.Second))
	if err != nil {
		fmt.Println(err)
	}
	// Output: saving
}
