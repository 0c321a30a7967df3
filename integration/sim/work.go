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

// graceOfWork returns the grace that follows the end of the caller's ctx, and interrupted work.
func (h *hold) graceOfWork() time.Duration {
	if t := h.root.terms; t.grace > 0 || t.graceless {
		return t.grace
	}
	return min(h.TTL()/3, longestGrace)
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

// completed checks the ctx of work that has returned: with WithRunToCompletion, only a lock can
// have ended it.
func (k *checker) completed(work context.Context, h *hold) {
	if cause := context.Cause(work); h.toCompletion && h.method == byDo && isCtxError(cause) {
		k.report(ruleCut, "%v: %v", h, cause)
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
