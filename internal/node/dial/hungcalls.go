package dial

import (
	"context"
	"sync/atomic"
	"time"
)

// hungCalls counts goroutines that hang in a user's callback: a dialer, a credentials provider,
// OnConnect, or a callback of TLS. Nothing can end them, so the node leaves them behind and tries
// again. It waits ever longer for that, since the next call may hang as well.
type hungCalls struct {
	count  atomic.Int32 // that have not returned
	inARow atomic.Int32 // left behind since the last connection was made
}

// maxHungCalls is how many a node leaves behind. Beyond that it waits for one of them to return.
const maxHungCalls = 64

// succeeded resets the backoff.
func (h *hungCalls) succeeded() { h.inARow.Store(0) }

func (h *hungCalls) areTooMany() bool { return h.count.Load() >= maxHungCalls }

// callOrAbandon returns the result of step, or ctx's error if step still runs some time after ctx
// has ended: at first after patience, which doubles as more steps hang. A result that comes later
// is closed.
func callOrAbandon[T interface{ close() }](ctx context.Context, h *hungCalls, patience time.Duration, step func() (T, error)) (none T, _ error) {
	var result T
	done, left := make(chan error), make(chan struct{})
	go func() {
		var err error
		result, err = step()
		select {
		case done <- err:
		case <-left:
			result.close()
			h.count.Add(-1)
		}
	}()
	var overdue <-chan time.Time
	for ended := ctx.Done(); ; {
		select {
		case err := <-done:
			return result, err
		case <-ended:
			ended, overdue = nil, time.After(min(patience, time.Hour)<<min(h.inARow.Load(), 20))
		case <-overdue:
			if h.areTooMany() {
				overdue = time.After(patience)
				continue
			}
			h.count.Add(1)
			h.inARow.Add(1)
			close(left)
			return none, ctx.Err()
		}
	}
}

// run calls f, and waits for it no longer than patience. Its error or panic is of no consequence.
func (h *hungCalls) run(f func() error, patience time.Duration) {
	done := make(chan struct{})
	h.count.Add(1)
	go func() {
		defer close(done)
		defer h.count.Add(-1)
		defer func() { _ = recover() }()
		_ = f()
	}()
	select {
	case <-done:
	case <-time.After(patience):
	}
}
