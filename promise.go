package redlock

import "context"

// WithRunToCompletion promises a function that it can finish, and such a function may need further
// locks: a job makes payments, or a transaction takes a lock inside. So Shutdown lets a call go on
// while its ctx derives from that of a promised function which is still running. Other functions
// get ErrClosed, because they may rely on that error to end a loop.

// A promise is one run of a function under WithRunToCompletion. The function's ctx has it as a
// value, which Outside and context.WithoutCancel keep. A nil promise is over.
type promise struct {
	outer    *promise      // of the ctx that the call of Do got; nil if that had none
	returned chan struct{} // closed when the function has returned
}

// promiseKey is the key of a ctx's innermost promise. Each pool keeps only its own promises.
type promiseKey struct{ pool *Pool }

// promiseIn returns the innermost promise of this pool in ctx; nil if there is none.
func (p *Pool) promiseIn(ctx context.Context) *promise {
	found, _ := ctx.Value(promiseKey{p}).(*promise)
	return found
}

// promise puts a new promise into the ctx of a handle that nobody else has yet. It returns fn,
// which now keeps the pool in use while it runs, and closes the promise as it returns.
func (l *Lock) promise(fn func(context.Context) error) func(context.Context) error {
	p := l.pool
	made := &promise{outer: p.promiseIn(l.ctx), returned: make(chan struct{})}
	if p.life.IsDraining() && !made.outer.isOpen() && l.isReentrant() {
		return fn // Shutdown admits any number of such calls, so a loop of them would never end
	}
	l.ctx = context.WithValue(l.ctx, promiseKey{p}, made)
	return func(ctx context.Context) error {
		p.life.InUse.Add() // fn may go on after a handoff
		defer p.life.InUse.Done()
		defer close(made.returned)
		return fn(ctx)
	}
}

// isOpen returns whether the function of this promise, or of one around it, is still running.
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
