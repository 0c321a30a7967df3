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

// promiseIn returns the innermost WithRunToCompletion function of this pool from whose ctx this ctx
// derives; nil if there is none.
func (p *Pool) promiseIn(ctx context.Context) *promise {
	found, _ := ctx.Value(promiseKey{p}).(*promise)
	return found
}

// runPromised is runToCompletion for a function that may take further locks during Shutdown. It
// marks l.ctx, so that BeginCall recognizes fn's calls; l must not be shared yet. The exemption
// ends when fn returns.
func (l *Lock) runPromised(fn func(context.Context) error) error {
	p := l.pool
	made := &promise{outer: p.promiseIn(l.ctx), returned: make(chan struct{})}
	if p.life.IsDraining() && !made.outer.isOpen() && l.isReentrant() {
		// Shutdown has begun, and admitted this call only because it is reentrant. If such calls
		// got the exemption, a loop of them could delay Shutdown for ever.
		return l.runToCompletion(l.ctx, fn)
	}
	l.ctx = context.WithValue(l.ctx, promiseKey{p}, made)
	return l.runToCompletion(l.ctx, func(ctx context.Context) error {
		defer close(made.returned)
		return fn(ctx)
	})
}

// isOpen reports whether pr's WithRunToCompletion function, or an enclosing one, is still running.
// If so, its calls get locks during Shutdown.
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

// await waits until pr's function and all enclosing ones have returned, or stop is closed.
func (pr *promise) await(stop <-chan struct{}) {
	for ; pr != nil; pr = pr.outer {
		select {
		case <-pr.returned:
		case <-stop:
			return
		}
	}
}
