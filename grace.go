package redlock

import (
	"context"
	"time"
)

// A cancelled write may still reach the database, after the next owner has read. Two things guard
// against that: the grace (WithGrace), which is in this file, and the lock delay (lockdelay.go).
//
//	the caller's ctx ends         fn's ctx ends, and fn fails         the keys expire
//	        |------- the grace -------|--------- the lock delay ----------|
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
