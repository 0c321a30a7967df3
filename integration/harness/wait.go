package harness

import (
	"context"
	"errors"
	"sync"
	"time"
)

const pollEvery = 20 * time.Millisecond

// Poll calls done until it returns nil. After limit it returns done's last error. Time in which
// this process stands still does not count, because its proxies and clients stand still, too.
func Poll(limit time.Duration, done func() error) error { return poll(Sleep, limit, done) }

// sleepFunc is [Sleep], or a test's version that simulates stalls.
type sleepFunc func(context.Context, time.Duration) bool

func poll(sleep sleepFunc, limit time.Duration, done func() error) error {
	ctx, cancel := context.WithCancel(context.Background())
	var countdown sync.WaitGroup // ends with ctx
	defer countdown.Wait()
	defer cancel()

	// The limit runs out in steps, so a stall of any length uses up only one. They have their own
	// goroutine, because the time in which done blocks must count.
	countdown.Go(func() {
		defer cancel()
		for left := limit; left > 0 && ctx.Err() == nil; left -= pollEvery {
			sleep(ctx, min(left, pollEvery))
		}
	})
	for {
		over := ctx.Err() != nil
		if err := done(); err == nil || over {
			return err
		}
		sleep(ctx, pollEvery)
	}
}

// Sleep waits for d. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

var errAborted = errors.New("the test was aborted")

// concurrently calls f for 0 to n-1, all at once, and joins the errors. A call that ends by Fatal
// or Skip returns errAborted.
func concurrently(n int, f func(i int) error) error {
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		errs[i] = errAborted
		calls.Go(func() { errs[i] = f(i) })
	}
	calls.Wait()
	return errors.Join(errs...)
}
