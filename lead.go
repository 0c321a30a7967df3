package redlock

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// firstPause is how long Lead waits at most before it campaigns again for the first time.
const firstPause = time.Second

// Lead runs fn in one process of all that call Lead with this name. It waits for the lock on name, and runs fn under it as Do does. fn should
// work until its ctx ends. If fn returns while the lock is held, even with an error, Lead releases the lock and returns fn's result. To
// campaign again, call Lead again.
//
// If the lock cannot be renewed, or reaches WithMaxHold, fn's ctx ends a grace before the deadline, so that fn can stop before another process
// leads. By default that is a third of the TTL or of WithMaxHold, and 5 s at most; a lease has none. See WithGrace.
//
// After such a term, or if the lock was lost before fn returned, Lead campaigns again after a pause, and calls fn once more. The pause is about
// a second. It doubles after each short term, up to a TTL. Lead never calls fn twice at once. If the caller's ctx has ended, it returns fn's
// result, joined with a *LostError if the lock was lost. Shutdown ends fn's ctx in the same way. Lead ignores WithMaxWait and
// WithRunToCompletion.
//
// Each term has a higher number than those before: FromContext(ctx).Fence(). Send it with each write, see Lock.Fence. Lead returns the same
// errors as Do.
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
		began := p.quorum.clock.Mono()
		err = l.run(term, fn)
		if err == ErrClosed { // fn did not run
			return unlessLed(err)
		}
		result, hasLed = err, true
		if l.knownLoss() == nil && l.graceError() == nil || ctx.Err() != nil {
			return result
		}
		longest := max(firstPause, l.TTL())
		if p.quorum.clock.Mono().Sub(began) >= longest {
			pause = firstPause
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-ctx.Done():
			return result
		case <-p.quorum.stopping:
			return result
		}
		pause = min(2*pause, longest)
	}
}
