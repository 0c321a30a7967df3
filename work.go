package redlock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/reason"
)

// WithRunToCompletion makes the ctx of Do and MultiDo limit only the wait. fn's ctx has its values, but neither its deadline nor its
// cancellation: it ends only with the lock, or if an enclosing lock of ctx is lost. So a caller who hangs up cannot cut a commit short, and
// one who has waited until shortly before its deadline still gets its work done.
//
// Give the work a limit of its own, with WithMaxHold or a timeout in the store. Default off. Lead ignores the option.
func WithRunToCompletion() LockOption {
	return lockOption(func(o *lockOptions) { o.toCompletion = true })
}

// runsToCompletion returns whether a call with these valid options has WithRunToCompletion.
func (o *poolOptions) runsToCompletion(opts []LockOption) bool {
	l, _ := o.merge(opts)
	return l.toCompletion
}

// Do runs fn with Context, and returns its error as Pool.Do does. So fn's ctx does not end with the ctx that Lock or Adopt got. Do does not
// unlock, and Pool.Close does not release the lock while fn runs. If the lock has already ended, Do returns Err and does not run fn.
func (l *Lock) Do(fn func(ctx context.Context) error) (err error) {
	if err := l.beginWork(); err != nil {
		return err
	}
	defer func() { err = afterWork(err, l.endWork(err)) }()
	return l.watchWork(l.Context(), fn)
}

// runForCaller is run for work that the caller's ctx can cut short.
func (l *Lock) runForCaller(ctx context.Context, fn func(ctx context.Context) error) error {
	return l.run(ctx, func(work context.Context) error {
		err := fn(work)
		if err != nil && ctx.Err() != nil && !errors.Is(context.Cause(work), ErrLost) {
			l.warnOfCut()
		}
		return err
	})
}

// runToCompletion is run for work that the caller's ctx cannot cut short. The loss of an enclosing lock still does, but not its grace, which is
// the time for such work to end.
func (l *Lock) runToCompletion(ctx context.Context, fn func(ctx context.Context) error) error {
	work, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	for _, outer := range AllFromContext(ctx) {
		if err := outer.Err(); errors.Is(err, ErrLost) {
			cancel(err)
		}
		defer context.AfterFunc(outer.Context(), func() {
			if err := outer.awaitLoss(work.Done()); err != nil {
				cancel(err)
			}
		})()
	}
	return l.run(work, fn)
}

// awaitLoss is for a handle whose ctx has ended. It waits out a grace, and returns an error once the lock is lost or its pool is closed. It
// returns nil if the lock's caller has unlocked it, or enough is closed.
func (l *Lock) awaitLoss(enough <-chan struct{}) error {
	select {
	case <-l.q.closing:
		return cmp.Or(l.Err(), ErrUnlocked)
	default:
	}
	if errors.Is(l.Err(), ErrUnlocked) {
		return nil
	}
	select {
	case <-l.Lost():
		return l.Err()
	case <-l.q.closing:
		return ErrUnlocked
	case <-enough:
		return nil
	}
}

// run runs fn with a ctx that ends with the given one or with the lock. Then it unlocks.
func (l *Lock) run(ctx context.Context, fn func(ctx context.Context) error) (err error) {
	if l.beginWork() != nil { // nobody else has the handle yet, so only a loss or Close can have ended it
		return cmp.Or(l.Unlock(ctx), ErrClosed)
	}
	defer func() {
		l.q.checkDeadline(l.acq)
		l.acq.mu.Lock()
		l.retire()
		l.acq.mu.Unlock()
		err = afterWork(err, l.endWork(err))
	}()
	ctx, stop := context.WithCancel(ctx) // or to cancel inner would call methods of the caller's ctx, under the acquisition's mu
	defer stop()
	inner, cancel := context.WithCancelCause(l.in(ctx))
	defer cancel(context.Canceled)
	l.acq.mu.Lock()
	l.bind(cancel)
	l.acq.mu.Unlock()
	return l.watchWork(inner, fn)
}

// watchWork calls fn, and sends a warning if it has not returned a TTL after ctx has ended. Nothing can stop such work, so its lock is still
// renewed.
func (l *Lock) watchWork(ctx context.Context, fn func(ctx context.Context) error) error {
	returned := make(chan struct{})
	defer close(returned)
	defer context.AfterFunc(ctx, func() {
		ttl := l.TTL()
		select {
		case <-returned:
		case <-time.After(ttl):
			l.q.events.emit(evWarning, l.warning(usageError("the work under the lock on %s has not returned, although its ctx ended %v ago (%v): "+
				"pass that ctx to everything that can block", reason.Names(l.acq.resources()), ttl, context.Cause(ctx))))
		}
	})()
	return fn(ctx)
}

// warnOfCut warns, once for a pool, that a lock is released while a write of its work may be under way.
func (l *Lock) warnOfCut() {
	l.q.events.warnOnce("cut", l.warning(usageError("the caller's ctx has cut the work under the lock on %s short, and Do unlocks now: a write "+
		"that is still under way can land after the next owner has read. Use WithRunToCompletion, or write through package fencesql, "+
		"unless the work does so already", reason.Names(l.acq.resources()))))
}

func (l *Lock) warning(err error) Event {
	return Event{Resources: l.acq.resources(), Label: l.acq.label, Fence: l.acq.fence, Err: err}
}

// beginWork notes that a function runs under the handle, unless that has ended: then it returns Err.
func (l *Lock) beginWork() error {
	if l.isZero() {
		return errZeroLock
	}
	l.q.checkDeadline(l.acq)
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if l.err == nil {
		l.running++
	}
	return l.err
}

// endWork notes that the function has returned a result. The last one of a retired handle unlocks it. The error matches ErrLost if the lock was
// lost, or if the work has failed after a grace had ended its ctx.
func (l *Lock) endWork(result error) (ended error) {
	l.acq.mu.Lock()
	l.running--
	last := l.retired && l.running == 0
	l.acq.mu.Unlock()
	if last {
		ended = l.Unlock(l.ctx)
	} else {
		ended = l.knownLoss()
	}
	if result != nil && !errors.Is(ended, ErrLost) {
		return l.graceError()
	}
	return ended
}

// knownLoss returns why the lock was lost before this handle was unlocked; nil if it was not.
func (l *Lock) knownLoss() error {
	l.q.checkDeadline(l.acq)
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	return l.loss
}

// retire ends a handle, and leaves its Unlock to the work that runs under it. The acquisition's mu must be held.
func (u *user) retire() {
	u.retired = true
	u.end(ErrUnlocked)
}

// closeHandles ends all handles. Those under which work runs keep the keys. a.mu must be held.
func (a *acquisition) closeHandles() {
	for next := a.users; next != nil; {
		u := next
		next = u.next
		if u.running > 0 {
			u.retire()
		} else {
			a.leave(u, ErrUnlocked)
		}
	}
}
