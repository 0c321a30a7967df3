package redlock

import "context"

// WithRunToCompletion promises a function that it can finish, and the function may need further
// locks: a job makes payments, or a transaction takes a lock inside. So Shutdown admits a call
// whose ctx derives from the ctx of a running promised function. Other functions get ErrClosed,
// because they may rely on that error to end a loop.

// A promise is one run of a function under WithRunToCompletion. It is a value in the function's
// ctx, and survives Outside and context.WithoutCancel. A nil promise is not open.
type promise struct {
	outer    *promise      // the promise in the ctx passed to Do, or nil
	returned chan struct{} // closed when the function has returned
}

// promiseKey is the context key of the innermost promise. Each pool has its own key.
type promiseKey struct{ pool *Pool }

// promiseIn returns the innermost promise of this pool in ctx; nil if there is none.
func (p *Pool) promiseIn(ctx context.Context) *promise {
	found, _ := ctx.Value(promiseKey{p}).(*promise)
	return found
}

// promise adds a new promise to the ctx of l, which must not be shared yet. It returns a wrapper of
// fn that keeps the pool in use while fn runs, and closes the promise when fn returns.
func (l *Lock) promise(fn func(context.Context) error) func(context.Context) error {
	p := l.pool
	made := &promise{outer: p.promiseIn(l.ctx), returned: make(chan struct{})}
	if p.life.IsDraining() && !made.outer.isOpen() && l.isReentrant() {
		// No new promise: Shutdown admits any number of reentrant calls, so a loop of them could
		// delay it for ever.
		return fn
	}
	l.ctx = context.WithValue(l.ctx, promiseKey{p}, made)
	return func(ctx context.Context) error {
		p.life.InUse.Add() // fn may go on after a handoff
		defer p.life.InUse.Done()
		defer close(made.returned)
		return fn(ctx)
	}
}

// isOpen reports whether the function of this promise, or of an enclosing promise, is still
// running.
func (pr *promise) isOpen() bool {
	for ; pr != nil; pr = pr.outer {
		select {
		case <-pr.returned:
		default:
			return true
		}
	}
	return false
}

// await returns when the promise is no longer open, or stop is closed.
func (pr *promise) await(stop <-chan struct{}) {
	for ; pr != nil; pr = pr.outer {
		select {
		case <-pr.returned:
		case <-stop:
			return
		}
	}
}
