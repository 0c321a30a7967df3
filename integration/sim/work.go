package sim

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock"
)

// These checks are about the options that keep the wait and the work apart.

// longestGrace is the longest default grace.
const longestGrace = 5 * time.Second

// graceOfWork returns the grace that follows the end of the caller's ctx. It is also the longest
// lock delay.
func (h *hold) graceOfWork() time.Duration {
	if t := h.root.terms; t.grace > 0 || t.graceless {
		return t.grace
	}
	return min(h.root.firstTTL/3, longestGrace)
}

// graceOf returns how long before the deadline the ctx of h's lock ends.
func graceOf(h *hold) time.Duration {
	t := h.root.terms
	if t.grace > 0 || t.graceless || h.root.method != byLead || t.lease > 0 {
		return t.grace
	}
	return min(h.TTL()/3, cmp.Or(t.maxHold, h.TTL())/3, longestGrace)
}

// warned checks that a holder's ctx ends within a tick after its grace is due. k.mu must be held.
func (k *checker) warned(h *hold, now time.Time) {
	if !h.valid(now) || h.Context().Err() != nil || h.corrected() || h.c.machine.standing() > 0 {
		return
	}
	due := k.w.now() + h.ValidUntil().Sub(now) - graceOf(h)
	if late := k.w.now() - max(due, h.got, k.since(h)); late > h.tick() {
		k.violate(ruleGrace, "%v, with a grace of %v", h, graceOf(h))
	}
}

// notHasty checks that the ctx of a valid lock has not ended sooner than a grace before the
// deadline of that moment. k.mu must be held.
func (k *checker) notHasty(h *hold) {
	lost, ok := context.Cause(h.Context()).(*redlock.LostError)
	if ok && h.inGrace() && time.Until(lost.Deadline) > graceOf(h) {
		k.violate(ruleCut, "%v, with a grace of %v", h, graceOf(h))
	}
}

// relays checks when the end of the caller's ctx reaches h's function: a grace later under Do, at
// once under Lead, and otherwise never. Call returned when the function returns.
func (k *checker) relays(h *hold) (returned func()) {
	var hungUp, told moment
	began := time.Now()
	stopCaller := context.AfterFunc(h.caller, func() { hungUp.in(0) })
	stopWork := context.AfterFunc(h.work, func() { told.in(0) })
	return func() {
		stopCaller()
		stopWork()
		delay, ran := h.graceOfWork(), time.Since(began)
		switch {
		case h.method == byLead:
			delay = 0
		case h.method != byDo || h.toCompletion:
			delay = k.w.plan.Time
		}
		var waited time.Duration // from the caller's end to that of the function's ctx, or until now
		if hungUp.ago() >= 0 {
			waited = hungUp.ago() - max(0, told.ago())
		}
		// A ctx may have ended before the function began, and Shutdown ends that of Lead.
		mayBeEarly := h.caller.Err() != nil && hungUp.ago().Abs() >= ran || h.method == byLead && h.pool.refuses.ago() >= 0
		switch cause := context.Cause(h.work); {
		case waited > delay:
			k.report(ruleRelay, "%v, %v after its caller's end", h, waited)
		case !isCtxError(cause) || mayBeEarly && delay < k.w.plan.Time:
		case h.caller.Err() == nil || waited < delay:
			k.report(ruleCut, "%v, %v after its caller's end: %v", h, waited, cause)
		}
	}
}

// workResult checks the error of Do or Lead: it has that of the function, and a loss does not look
// like a shutdown.
func (k *checker) workResult(h *hold, err error) {
	switch isLost := errors.Is(err, redlock.ErrLost); {
	case isLost && errors.Is(err, context.Canceled):
		k.report(ruleError, "%v: the loss matches context.Canceled: %v", h, err)
	case h.failure != nil && !errors.Is(err, h.failure) && !(isLost && h.failure == context.Canceled):
		k.report(ruleError, "%v: its function returned %v, but the call %v", h, h.failure, err)
	}
}

// waitLimit returns the call's WithMaxWait, if its method heeds that.
func (k call) waitLimit() time.Duration {
	if k.method != byLock && k.method != byDo {
		return 0
	}
	return k.maxWait
}

// gaveUp checks the error of a call that has got no lock, although its ctx is alive.
func (k *checker) gaveUp(ctx context.Context, c *client, what call, began time.Duration, err error) {
	_, refused := errors.AsType[*redlock.QuorumError](err)
	limit, waited := what.waitLimit(), k.w.now()-began
	if limit == 0 || ctx.Err() != nil || !refused {
		return
	}
	hasVerdict := errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrNoQuorum)
	early := k.w.plan.steady() && waited < limit-c.machine.ticks.Tick
	if !hasVerdict || isCtxError(err) || early {
		k.report(ruleMaxWait, "%s waited %v of %v for %v: %v", c.name, waited, limit, what.names, err)
	}
}

func isCtxError(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}
