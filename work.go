package redlock

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// Do waits for the resource as [Pool.Lock] does, runs fn under the lock, and returns fn's error.
// It unlocks when fn returns or panics.
//
// fn's ctx ends when the lock is lost or the pool is closed. It also ends with the caller's ctx,
// but one grace later (see [WithGrace]), and its deadline is later by as much. So a payment
// finishes although its caller has hung up, and long or hung work still stops.
//
// fn is interrupted if it fails with a cancellation, a timeout or a broken connection, or after its
// ctx has ended. Its last write may then still be under way, so Do returns at once, but the
// resource stays taken for a [lock delay], even if the process exits. The delay is about ten times
// as long as fn has run, and at most the grace. If fn's ctx has ended, it is the whole grace.
// Return [NoPendingWrite] if no write can be under way.
//
// The error says whether fn ran:
//
//   - After [ErrHeld], [ErrNoQuorum], [ErrTooManyWaiters], [ErrClosed], a [*QuorumError] or an
//     invalid argument, it did not. If fn itself returns one of the named errors, Do hides that
//     match from errors.Is and errors.As.
//   - After [ErrLost], it may have run, and the lock did not last. Check what was done before you
//     retry. An error from fn is joined with the [*LostError], and never matches
//     [context.Canceled]. The same goes for a fn that fails because an enclosing lock was lost.
//   - Any other error is fn's own.
//
// In [rare cases], such as under a reentrant lock, Do misses a loss since the last renewal. Only a
// fencing token ([Lock.Fence]) rules out a late write.
//
// [lock delay]: https://github.com/redlock/redlock/blob/main/docs/patterns.md#the-lock-delay
// [rare cases]: https://github.com/redlock/redlock/blob/main/docs/internals/rare-cases.md#do
func (p *Pool) Do(ctx context.Context, resource string, fn func(ctx context.Context) error, opts ...LockOption) error {
	return p.do(ctx, []string{resource}, fn, optionsOfCall(opts))
}

// MultiDo is Do for all of the resources, which it takes together as MultiLock does.
func (p *Pool) MultiDo(ctx context.Context, resources []string, fn func(ctx context.Context) error, opts ...LockOption) error {
	call := optionsOfCall(opts)
	if err := call.checkSingle(); err != nil {
		return err
	}
	return p.do(ctx, resources, fn, call)
}

// firstPause is the upper bound of Lead's first pause before it campaigns again.
const firstPause = time.Second

// Lead runs a leader election: of all processes that call Lead with this name, one at a time runs
// fn. Lead waits for the lock on name, and runs fn under it as [Pool.Do] does, with the same
// errors. fn should work until its ctx ends. If fn returns earlier, even with an error, Lead
// releases the lock and returns fn's result. The process then no longer campaigns, so call Lead in
// a loop, as the example does, or exit. When the caller's ctx ends or [Pool.Shutdown] is called,
// Lead ends fn's ctx at once, and returns fn's result. fn should return nil if it has stopped in
// good order: after an error it counts as interrupted, and the next leader waits for a lock
// delay.
//
// If the lock cannot be renewed, or reaches [WithMaxHold], fn's ctx ends a grace period before the
// lock does, so that fn can stop before another process leads. Without [WithGrace], that period is
// at most a third of WithMaxHold, and a lease has none. After a grace period, or any other loss of
// the lock, Lead waits for fn to return, pauses, and campaigns again.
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
	p.life.Working.Add()
	defer p.life.Working.Done()
	term, resign := context.WithCancel(ctx)
	defer resign()
	defer context.AfterFunc(p.leading, resign)()
	call := optionsOfCall(append(slices.Clip(opts), forLeading))
	var result error // of the last run of fn
	hasLed := false  // once true, no error may claim that fn never ran
	// unlessLed returns Lead's error when a campaign fails with err. Once fn has run, its last
	// error takes precedence, and so does a nil result if ctx has ended or the pool is closed.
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
		l, err := p.lock(ctx, []string{name}, blocking, call)
		if err != nil {
			return unlessLed(err)
		}
		began := p.clock.Mono()
		err = l.runUntil(term, fn)
		if err == ErrClosed { // fn did not run
			return unlessLed(err)
		}
		result, hasLed = err, true
		l.warnOfDefaultMaxHold(call)
		// Campaign again only if the lock was lost, or was about to be (its grace period began).
		if s := l.state(); s.Lost == nil && s.Grace == nil || ctx.Err() != nil {
			return result
		}
		// The pause doubles while terms are short, and starts over after a long term.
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

// Do runs fn under a lock that you already hold, and returns fn's error as Pool.Do does. fn gets
// the lock's Context, which does not end with the ctx given to Lock or Adopt. Do does not unlock.
// If fn was interrupted, Unlock leaves the resource taken until the lock delay is over, as Pool.Do
// does. If the lock has already ended, Do returns Err without running fn.
func (l *Lock) Do(fn func(ctx context.Context) error) (err error) {
	if err := l.beginWork(); err != nil {
		return err
	}
	l.pool.life.Working.Add()
	defer l.pool.life.Working.Done()
	work := l.Context()
	run := l.newRun(work)
	err = errPanicked
	defer func() { err = l.endWork(work, l.assess(run, err)) }()
	return l.watchWork(work, fn)
}

// errPanicked stands for the result of a function that does not return. No caller gets it.
var errPanicked = errors.New("redlock: the function has panicked")

// do is Do and MultiDo, once their options are parsed.
func (p *Pool) do(ctx context.Context, resources []string, fn func(ctx context.Context) error, call *lockOptions) error {
	p.life.Working.Add()
	defer p.life.Working.Done()
	l, err := p.lock(ctx, resources, blocking, call)
	if err != nil {
		return err
	}
	defer l.warnOfDefaultMaxHold(call)
	if call.toCompletion || p.opts.lock.toCompletion {
		return l.runPromised(fn)
	}
	return l.runForCaller(ctx, fn)
}

// runToCompletion runs fn under l, does not let the caller's ctx cancel it, and unlocks.
func (l *Lock) runToCompletion(ctx context.Context, fn func(ctx context.Context) error) error {
	work, cancel := context.WithCancelCause(l.in(context.WithoutCancel(ctx)))
	if outers := AllFromContext(ctx); len(outers) > 0 {
		defer cancelOnLoss(outers, work, cancel)()
	}
	return l.run(work, cancel, fn)
}

// cancelOnLoss cancels work if one of the enclosing locks is lost, until stop is called. Their
// grace period (WithGrace) does not count, because it is the time for the work to finish.
func cancelOnLoss(outers []*Lock, work context.Context, cancel context.CancelCauseFunc) (stop func()) {
	var watches []func() bool
	for _, outer := range outers {
		if err := outer.Err(); errors.Is(err, ErrLost) {
			cancel(err)
		}
		watches = append(watches, context.AfterFunc(outer.Context(), func() {
			if err := outer.awaitLoss(work.Done()); err != nil {
				cancel(err)
			}
		}))
	}
	return func() {
		for _, unwatch := range watches {
			unwatch()
		}
	}
}

// awaitLoss waits to see whether a lock whose Context has ended is really lost, because Unlock and
// WithGrace also end the Context. It returns an error once the lock is lost or its pool is closed,
// and nil if the lock was unlocked or stop is closed.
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

// runUntil runs fn under l with a context that ends with ctx, and unlocks.
func (l *Lock) runUntil(ctx context.Context, fn func(ctx context.Context) error) error {
	work, cancel := context.WithCancelCause(l.in(ctx))
	return l.run(work, cancel, fn)
}

// run calls fn with work, which carries l, and then unlocks. The end of the lock cancels work.
//
// The parent of work must be a context of our own. Bind has work cancelled under the lock's mutex,
// and a cancellation calls methods of the parent, so the caller's implementation of Context would
// run there.
func (l *Lock) run(work context.Context, cancel context.CancelCauseFunc, fn func(ctx context.Context) error) (err error) {
	defer cancel(nil)
	if l.beginWork() != nil {
		// Nobody else has the handle yet, so only a loss or Close can have ended it.
		return cmp.Or(l.Unlock(work), ErrClosed)
	}
	run := l.newRun(work)
	err = errPanicked
	defer func() {
		result := l.assess(run, err)
		cancel(context.Canceled)
		l.pool.checkDeadline(l.acquisition())
		// End the handle. The unlock follows in endWork, once no function runs under l (see
		// Lock.Do).
		l.handle.Retire(ErrUnlocked)
		err = l.endWork(work, result)
	}()
	l.handle.Bind(cancel)
	return l.watchWork(l.acquisition().WorkContext(work), fn)
}

// watchWork calls fn, and warns if fn is still running a TTL after ctx has ended. Nothing can stop
// fn, so its lock is still renewed.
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

// warnOfDefaultMaxHold warns if the pool's default WithMaxHold has ended the function of a Do or
// Lead whose call sets no limit of its own. A default that is meant for short work also cuts
// leaders and long jobs short. Lead and Do warn once each, so that neither hides the other.
func (l *Lock) warnOfDefaultMaxHold(call *lockOptions) {
	limit := l.pool.opts.lock.maxHold
	if limit == 0 {
		return
	}
	s := l.handle.State()
	lost, _ := cmp.Or(s.Lost, s.Grace).(*LostError)
	if lost == nil || lost.Reason != LossMaxHold || call.maxHold > 0 {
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

// beginWork records that a function runs under l, for which Shutdown waits even if the lock is lost
// or handed off. If l has ended, beginWork returns l.Err instead.
func (l *Lock) beginWork() error {
	if l.isZero() {
		return errZeroLock
	}
	l.pool.life.InUse.Add() // first, while the handle keeps the count above 0
	l.pool.checkDeadline(l.acquisition())
	err := l.handle.BeginWork()
	if err != nil {
		l.pool.life.InUse.Done()
	}
	return err
}

// workRun is how a function under a lock has begun.
type workRun struct {
	ctx   context.Context // the function's
	began clock.Mono
	// hadCaller says that the ctx of the acquiring call had not ended. If it had, it only limited
	// the wait, and its end is no hang-up.
	hadCaller bool
}

func (l *Lock) newRun(work context.Context) workRun {
	return workRun{ctx: work, began: l.pool.clock.Mono(), hadCaller: l.ctx.Err() == nil}
}

// workResult is how a function under a lock has ended.
type workResult struct {
	err       error
	lockDelay time.Duration
}

// assess returns the result of a function under l that has returned err. It replaces an error whose
// methods panic, such as a nil *url.Error, so that the lock is still unlocked, and the caller can
// inspect the result.
func (l *Lock) assess(run workRun, err error) (result workResult) {
	if err == nil {
		return workResult{}
	}
	defer func() {
		if recover() != nil {
			result.err = usageError("the function returned a %T (%[1]v) whose methods panic; for success, return a plain nil", err)
			result.lockDelay = l.lockDelay(run, result.err)
		}
	}()
	_ = errors.Is(err, errPanicked) // reaches each error of the tree, which lockDelay may not
	return workResult{err, l.lockDelay(run, err)}
}

// endWork records that a function under l, whose ctx was work, has ended, and returns the error for
// the caller. If l is retired (ended, but not yet unlocked), the last function to return unlocks
// it. The error matches ErrLost if the lock was lost. So it does if the function failed after
// WithGrace, or the loss of an enclosing lock, had ended its ctx.
func (l *Lock) endWork(work context.Context, result workResult) error {
	defer l.pool.life.InUse.Done()
	kept, mustUnlock := l.handle.EndWork(result.lockDelay)
	if kept > 0 {
		l.pool.lines.LockMayExpire(l.acquisition().Keys())
		l.reportLockDelay(kept, result.err)
	}
	var ended error
	if mustUnlock {
		ended = l.Unlock(l.ctx)
	} else {
		ended = l.state().Lost
	}
	if result.err != nil && !errors.Is(ended, ErrLost) {
		ended = cmp.Or(l.handle.State().Grace, lossOf(work))
		if errors.Is(result.err, context.Canceled) { // the function may have used the caller's ctx
			ended = cmp.Or(ended, lossOf(l.ctx))
		}
	}
	return afterWork(result.err, ended)
}
