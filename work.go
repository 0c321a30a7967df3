package redlock

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/reason"
)

// Do waits for the resource as [Pool.Lock] does, runs fn under the lock, and returns fn's error.
// It unlocks when fn returns or panics.
//
// fn's ctx ends when the lock is lost or the pool is closed, and by default also when the caller's
// ctx ends. A cancelled write may still reach the database after the unlock. So for work that
// moves money, use [WithRunToCompletion] or package fencesql, and preferably both.
//
// The error says whether fn ran:
//
//   - After [ErrHeld], [ErrNoQuorum], [ErrTooManyWaiters], [ErrClosed], a [*QuorumError] or an
//     invalid argument, it did not. If fn itself returns one of the named errors, Do hides that
//     match from errors.Is and errors.As.
//   - After [ErrLost], it may have run, and the lock did not last. Check what was done before you
//     retry. An error from fn is joined with the [*LostError].
//   - Any other error is fn's own.
//
// In [rare cases], such as under a reentrant lock, Do misses a loss since the last renewal. Only a
// fencing token ([Lock.Fence]) rules out a late write.
//
// [rare cases]: https://github.com/redlock/redlock/blob/main/docs/internals/rare-cases.md#do
func (p *Pool) Do(ctx context.Context, resource string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := p.Lock(ctx, resource, opts...)
	if err != nil {
		return err
	}
	return p.runUnder(ctx, l, fn, opts)
}

// MultiDo is Do for all of the resources, which it takes together as MultiLock does.
func (p *Pool) MultiDo(ctx context.Context, resources []string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := p.MultiLock(ctx, resources, opts...)
	if err != nil {
		return err
	}
	return p.runUnder(ctx, l, fn, opts)
}

// firstPause is how long Lead waits at most before it campaigns again for the first time.
const firstPause = time.Second

// Lead runs a leader election: of all processes that call it with this name, one at a time runs
// fn. It waits for the lock on name, and runs fn under it as [Pool.Do] does, with the same errors.
// fn should work until its ctx ends. If it returns earlier, even with an error, Lead releases the
// lock and returns fn's result. Lead also ends fn's ctx, and then returns its result, when the
// caller's ctx ends or [Pool.Shutdown] is called.
//
// If the lock cannot be renewed, or reaches [WithMaxHold], fn's ctx ends a grace period before the
// lock does, so that fn can stop before another process leads. The default of [WithGrace] is here
// a third of the TTL or of WithMaxHold, and at most 5 s; a lease has none. After that, or any
// other loss of the lock, Lead waits for fn to return, pauses, and campaigns again.
//
// Each run of fn has a higher fencing token, FromContext(ctx).Fence(). Send it with each write.
//
// Lead ignores WithMaxWait and WithRunToCompletion. The pool's other defaults apply, so a
// WithMaxHold among them ends every term, with one warning. See the [rare cases] for repeated
// losses.
//
// [rare cases]: https://github.com/redlock/redlock/blob/main/docs/internals/rare-cases.md#lead
func (p *Pool) Lead(ctx context.Context, name string, fn func(ctx context.Context) error, opts ...LockOption) error {
	if ctx == nil {
		return errNilContext
	}
	term, resign := context.WithCancel(ctx)
	defer resign()
	defer context.AfterFunc(p.leading, resign)()
	opts = append(slices.Clip(opts), forLeading)
	var result error // of the last term
	hasLed := false  // then no error may say that the work was not begun
	unlessLed := func(err error) error {
		switch {
		case !hasLed:
			return err
		case ctx.Err() != nil || err == ErrClosed:
			return result
		}
		return cmp.Or[error](result, &workError{err})
	}
	for pause := firstPause; ; {
		l, err := p.Lock(ctx, name, opts...)
		if err != nil {
			return unlessLed(err)
		}
		began := p.clock.Mono()
		err = l.run(term, fn)
		if err == ErrClosed { // fn did not run
			return unlessLed(err)
		}
		result, hasLed = err, true
		l.warnOfDefaultMaxHold(opts)
		if s := l.state(); s.Lost == nil && s.Grace == nil || ctx.Err() != nil {
			return result
		}
		longest := max(firstPause, l.TTL())
		if p.clock.Mono().Sub(began) >= longest {
			pause = firstPause
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-ctx.Done():
			return result
		case <-p.life.Draining():
			return result
		}
		pause = min(2*pause, longest)
	}
}

// Do runs fn under a lock that you already hold, and returns its error as Pool.Do does. fn gets the lock's Context, which does not end with
// the ctx that Lock or Adopt got. Do does not unlock, and Pool.Close does not release the lock while fn runs. If the lock has already
// ended, Do returns Err and does not run fn.
func (l *Lock) Do(fn func(ctx context.Context) error) (err error) {
	if err := l.beginWork(); err != nil {
		return err
	}
	defer func() { err = afterWork(err, l.endWork(err)) }()
	return l.watchWork(l.Context(), fn)
}

// runUnder runs the function of Do or MultiDo, and unlocks.
func (p *Pool) runUnder(ctx context.Context, l *Lock, fn func(ctx context.Context) error, opts []LockOption) error {
	defer l.warnOfDefaultMaxHold(opts)
	if p.opts.runsToCompletion(opts) {
		fn = l.promise(fn)
		return l.runToCompletion(l.ctx, fn)
	}
	return l.runForCaller(ctx, fn)
}

// runsToCompletion returns whether a call with these valid options has WithRunToCompletion.
func (o *poolOptions) runsToCompletion(opts []LockOption) bool {
	l, _ := o.merge(opts)
	return l.toCompletion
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
// returns nil if the lock's caller has unlocked it, or stop is closed.
func (l *Lock) awaitLoss(stop <-chan struct{}) error {
	select {
	case <-l.pool.life.Closing():
		return cmp.Or(l.Err(), ErrUnlocked)
	default:
	}
	if errors.Is(l.Err(), ErrUnlocked) {
		return nil
	}
	select {
	case <-l.Lost():
		return l.Err()
	case <-l.pool.life.Closing():
		return ErrUnlocked
	case <-stop:
		return nil
	}
}

// run runs fn with a ctx that ends with the given one or with the lock. Then it unlocks.
func (l *Lock) run(ctx context.Context, fn func(ctx context.Context) error) (err error) {
	if l.beginWork() != nil { // nobody else has the handle yet, so only a loss or Close can have ended it
		return cmp.Or(l.Unlock(ctx), ErrClosed)
	}
	defer func() {
		l.pool.checkDeadline(l.acquisition())
		l.handle.Retire(ErrUnlocked)
		err = afterWork(err, l.endWork(err))
	}()
	ctx, stop := context.WithCancel(ctx) // or to cancel inner would call methods of the caller's ctx, under the acquisition's mutex
	defer stop()
	inner, cancel := context.WithCancelCause(l.in(ctx))
	defer cancel(context.Canceled)
	l.handle.Bind(cancel)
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
			l.pool.report.events.emit(evWarning, l.warning(usageError("the work under the lock on %s has not returned, although its ctx ended %v ago (%v): "+
				"pass that ctx to everything that can block", reason.Names(l.acquisition().Resources()), ttl, context.Cause(ctx))))
		}
	})()
	return fn(ctx)
}

// warnOfCut warns, once for a pool, that a lock is released while a write of its work may be under way.
func (l *Lock) warnOfCut() {
	l.pool.report.events.warnOnce("cut", l.warning(usageError("the caller's ctx has cut the work under the lock on %s short, and Do unlocks now: a write "+
		"that is still under way can land after the next owner has read. Use WithRunToCompletion, or write through package fencesql, "+
		"unless the work does so already", reason.Names(l.acquisition().Resources()))))
}

// warnOfDefaultMaxHold warns if a WithMaxHold of the pool has ended the work of a call with these
// options. Such a default is often meant for payments, and then also cuts leaders and long jobs
// short. It warns once for Lead and once for Do, so that a slow payment does not hide a leader.
func (l *Lock) warnOfDefaultMaxHold(opts []LockOption) {
	limit := l.pool.opts.lock.maxHold
	if limit == 0 {
		return
	}
	s := l.handle.State()
	lost, _ := cmp.Or(s.Lost, s.Grace).(*LostError)
	if lost == nil || lost.Reason != LossMaxHold || optionsOfCall(opts).maxHold > 0 {
		return
	}
	what := "the work under the lock on"
	if l.acquisition().Leads {
		what = "a term as the leader of"
	}
	l.pool.report.events.warnOnce(what, l.warning(usageError("the pool's WithMaxHold(%v) has ended %s %s: "+
		"if that limit is meant for other work, give it to the calls that need it instead", limit, what, reason.Names(l.Resources()))))
}

func (l *Lock) warning(err error) Event {
	return Event{Resources: l.acquisition().Resources(), Label: l.acquisition().Label, Fence: l.acquisition().Fence(), Err: err}
}

// beginWork notes that a function runs under the handle, unless that has ended: then it returns Err.
func (l *Lock) beginWork() error {
	if l.isZero() {
		return errZeroLock
	}
	l.pool.checkDeadline(l.acquisition())
	return l.handle.BeginWork()
}

// endWork notes that the function has returned a result. The last one of a retired handle unlocks it. The error matches ErrLost if the lock was
// lost, or if the work has failed after a grace had ended its ctx.
func (l *Lock) endWork(result error) (ended error) {
	if l.handle.EndWork() {
		ended = l.Unlock(l.ctx)
	} else {
		ended = l.state().Lost
	}
	if result != nil && !errors.Is(ended, ErrLost) {
		return l.handle.State().Grace
	}
	return ended
}
