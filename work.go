package redlock

import (
	"cmp"
	"context"
)

// Do runs fn with Context, and returns its error as Pool.Do does. So fn's ctx does not end with the ctx that Lock or Adopt got. Do does not
// unlock, and Pool.Close does not release the lock while fn runs. If the lock has already ended, Do returns Err and does not run fn.
func (l *Lock) Do(fn func(ctx context.Context) error) (err error) {
	if err := l.beginWork(); err != nil {
		return err
	}
	defer func() { err = afterWork(err, l.endWork()) }()
	return fn(l.Context())
}

// run is the part of Pool.Do that comes after Lock.
func (l *Lock) run(ctx context.Context, fn func(ctx context.Context) error) (err error) {
	if l.beginWork() != nil { // nobody else has the handle yet, so only a loss or Close can have ended it
		return cmp.Or(l.Unlock(ctx), ErrClosed)
	}
	defer func() {
		l.q.checkDeadline(l.acq)
		l.acq.mu.Lock()
		l.retire()
		l.acq.mu.Unlock()
		err = afterWork(err, l.endWork())
	}()
	inner, cancel := context.WithCancelCause(l.in(ctx))
	defer cancel(context.Canceled)
	held := l.Context()
	defer context.AfterFunc(held, func() { cancel(context.Cause(held)) })()
	return fn(inner)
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

// endWork notes that the function has returned. The last one of a retired handle unlocks it. The error matches ErrLost if the lock was lost.
func (l *Lock) endWork() error {
	l.acq.mu.Lock()
	l.running--
	last := l.retired && l.running == 0
	l.acq.mu.Unlock()
	if last {
		return l.Unlock(l.ctx)
	}
	return l.knownLoss()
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
