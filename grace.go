package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/reason"
)

// A cancelled write may still reach the database, after the next owner has read. The grace
// (WithGrace) guards against that twice. This file has the first half, and says what counts as
// interrupted; internal/lease/interrupted.go keeps the keys.
//
//	the caller's ctx ends         fn's ctx ends, and fn fails         the keys expire
//	        |-------- a grace --------|------------- a grace -------------|
//	          short work finishes          its last write can land

// runForCaller runs fn under l, and unlocks. The end of the caller's ctx reaches fn a grace later,
// so that short work finishes, and long or hung work still stops. The loss of an enclosing lock
// reaches fn at once.
func (l *Lock) runForCaller(ctx context.Context, fn func(ctx context.Context) error) error {
	grace := l.acquisition().WriteGrace
	if grace == 0 {
		own, stop := context.WithCancel(ctx) // see run
		defer stop()
		return l.runUntil(own, fn)
	}
	delayed := &delayedContext{Context: l.in(ctx), delay: grace, done: make(chan struct{})}
	work, cancel := context.WithCancelCause(delayed)
	defer context.AfterFunc(ctx, func() {
		if lossOf(ctx) == nil {
			defer cancelOnLoss(AllFromContext(ctx), work, cancel)()
			select {
			case <-time.After(grace):
			case <-work.Done():
			}
		}
		delayed.end()
	})()
	return l.run(work, cancel, fn)
}

// delayedContext has the values of the caller's ctx, and takes on its Err and cause when end is
// called. It is the parent of exactly one context. A detached context with a deadline of its own
// would cost each call a timer, and lose the cause of the caller's deadline.
type delayedContext struct {
	context.Context
	delay    time.Duration
	done     chan struct{}
	endChild func()
}

func (d *delayedContext) Deadline() (deadline time.Time, ok bool) {
	if deadline, ok = d.Context.Deadline(); ok {
		deadline = deadline.Add(d.delay)
	}
	return deadline, ok
}

func (d *delayedContext) Done() <-chan struct{} { return d.done }

func (d *delayedContext) Err() error {
	select {
	case <-d.done:
		return d.Context.Err()
	default:
		return nil
	}
}

// AfterFunc is how package context attaches the child without a goroutine. There is nothing to
// stop, because ending a child twice is harmless.
func (d *delayedContext) AfterFunc(f func()) (stop func() bool) {
	d.endChild = f
	return func() bool { return false }
}

// end may be called once, after the caller's ctx has ended.
func (d *delayedContext) end() {
	close(d.done)
	d.endChild()
}

// isInterrupted reports whether a function under l, whose ctx is work, may have left a write under
// way when it failed with err. That is so after any cancellation or timeout, also of a ctx that we
// do not know, and after any failure once work has ended, because not all drivers wrap ctx's error.
func (l *Lock) isInterrupted(work context.Context, err error) bool {
	if err == nil || isSettled(err) {
		return false
	}
	// The loss of a further lock hides context.Canceled, and net/http returns a ctx's cause.
	return work.Err() != nil || reason.IsInterruption(err) || errors.Is(err, ErrLost) ||
		errors.Is(err, context.Cause(l.ctx))
}

// isSettled reports whether err stems only from calls that leave no write for the next owner to
// miss: a wait for a further lock, or a transaction whose claim makes that owner wait.
func isSettled(err error) bool {
	switch e := err.(type) {
	case reason.Settled, *QuorumError:
		return true
	case *workError:
		return isSettled(e.err)
	case interface{ Unwrap() error }:
		return isSettled(e.Unwrap())
	case interface{ Unwrap() []error }:
		return !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !isSettled(part) })
	}
	return slices.Contains(notBegun, err)
}
