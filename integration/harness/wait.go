package harness

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Poll calls done until it returns nil. After limit it returns done's last error.
func Poll(limit time.Duration, done func() error) error {
	for end := time.Now().Add(limit); ; time.Sleep(20 * time.Millisecond) {
		over := time.Now().After(end)
		if err := done(); err == nil || over {
			return err
		}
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

// concurrently calls f for 0 to n-1, all at once, and joins the errors. A call that ends by Fatal or Skip returns errAborted.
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
