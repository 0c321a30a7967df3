package redlock

import (
	"context"
	"time"
)

// WithMaxWait limits how long Lock, RLock, MultiLock, Do and MultiDo wait for their lock. Unlike a deadline of ctx, it takes no time from the
// work: fn keeps the caller's ctx. Once d is over, the call returns an error that matches ErrHeld or ErrNoQuorum, and no error of a ctx.
//
// The first attempt is always finished, connecting included, so a free lock is taken however short d is. With 0 the call makes that attempt
// alone, as TryLock does. ctx still ends the call at any time. Default: no limit. Lead ignores the option.
func WithMaxWait(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) {
		if d < 0 || d > longest {
			o.fail("WithMaxWait(%v): a limit must be from 0, which tries once, to a year; leave the option out for none", d)
		}
		o.maxWait = optional{d, true}
	})
}

// patience is how a call waits.
type patience struct {
	retry   retry
	maxWait optional
}

// retry is the range of a waiter's pauses.
type retry struct{ min, max time.Duration }

func (o *lockOptions) patience() patience {
	p := patience{retry: retry{o.retryMin, o.retryMax}}
	if o.polls() {
		p.retry = o.polling
	} else if o.retryMax == 0 {
		p.retry = retry{defaultRetryMin, defaultRetryMax}
	}
	if !o.leads {
		p.maxWait = o.maxWait
	}
	return p
}

// isOver returns whether a call that has waited for so long must wait no longer.
func (p patience) isOver(waited time.Duration) bool { return p.maxWait.set && waited >= p.maxWait.d }

// limitWait returns a ctx that also ends when WithMaxWait is over.
func (p patience) limitWait(ctx context.Context, waited time.Duration) (context.Context, context.CancelFunc) {
	if !p.maxWait.set {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, p.maxWait.d-waited)
}

// hasVerdict returns whether a call whose WithMaxWait is over knows why it has no lock: from a round of its own, or of a call that is still ahead
// of it in this process. A split vote is no verdict: if all contenders gave up on it, nobody would have the lock. Nor is the failure
// of a minority while the fence was raised.
func (w *waiter) hasVerdict() bool {
	last, _, behind := w.Last()
	if failed, ok := last.(*QuorumError); ok && failed.unfenced {
		return false
	}
	return last != nil && (behind || w.attempt > 1) && !w.unsure
}

// tryOnce ends the wait with the attempt of a TryLock.
func (w *waiter) tryOnce(ctx context.Context) (*acquisition, error) {
	w.Leave()
	w.ticket = ticket{}
	a, err := w.q.try(ctx, &w.request)
	w.q.reportDenied(err, &w.request)
	return a, err
}
