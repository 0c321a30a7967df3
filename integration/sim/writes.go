package sim

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/redlock/redlock"
)

// A write that is interrupted may still reach its store. Its work counts as an owner until then, as
// far as the library promises that: see checker.sent.

// The errors of work, beside those of a ctx.
var (
	errDeclined = errors.New("the payment is declined") // it leaves nothing under way
	errTimedOut = errors.New("the request timed out")   // only its text shows an interruption
	errReset    = &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
	errDial     = &net.OpError{Op: "dial", Net: "tcp", Err: os.ErrDeadlineExceeded}
	errLookup   = redlock.NoPendingWrite(context.DeadlineExceeded)
)

// driverErrors are what a driver makes of the end of a request's ctx; nil: that ctx's error.
var driverErrors = []error{nil, nil, nil, errTimedOut, errTimedOut, errReset, errDial, errLookup}

// conclude sometimes ends a function of Do or Lead with a write, or with an error. The write has
// the function's ctx, a timeout of its own, or the caller's ctx.
func (c *client) conclude(r *rand.Rand, h *hold) {
	if !h.works {
		return
	}
	p := c.w.plan
	takes, lag := between(r, 0, pick(r, []time.Duration{2 * p.Retry, p.TTL / 2, 2 * p.TTL})), r.Float64()
	h.driverError = pick(r, driverErrors)
	switch r.IntN(12) {
	case 0, 1:
		c.write(h.work, h, takes, lag)
	case 2:
		ctx, cancel := context.WithTimeout(h.work, between(r, 0, 4*p.Retry))
		defer cancel()
		c.write(ctx, h, takes, lag)
	case 3:
		c.write(h.caller, h, takes, lag)
	case 4:
		h.failure = errDeclined
	}
}

// failAtOnce ends a function with an error whose lock delay may be shorter than a round trip.
func (c *client) failAtOnce(r *rand.Rand, h *hold) {
	sleep(c.w.ctx, between(r, 0, pick(r, []time.Duration{100 * time.Microsecond, c.w.plan.Delay / 2})))
	h.failure = errTimedOut
	c.machine.thaw()
	c.w.check.sent(h, 1)
}

// write sends a write, and waits for its answer. If ctx ends first, the work fails, and the write
// lands later all the same: by the fraction lag of the lock delay.
func (c *client) write(ctx context.Context, h *hold, takes time.Duration, lag float64) {
	answer := time.NewTimer(takes)
	defer answer.Stop()
	select {
	case <-ctx.Done():
		h.failure = cmp.Or(h.driverError, ctx.Err())
		c.machine.thaw()
		c.w.check.sent(h, lag)
	case <-answer.C:
	case <-c.w.ctx.Done():
	}
}

// sent notes that work has given up a write, and returns now. The write lands within the lock delay
// from now, or from the end of WithMaxHold if that has passed. Nothing protects it after any other
// loss. Nor does the delay outlast the deadline, unless renewals are sure to succeed.
func (k *checker) sent(h *hold, lag float64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h.ended || !h.hasLockDelay() {
		return
	}
	k.owns(h) // updates the deadline
	p, now := k.w.plan, h.c.machine.now()
	lost, isLost := errors.AsType[*redlock.LostError](h.Err()) // first, for it may end the work's ctx
	delay := h.lockDelay(k.w.now() - h.got - h.c.machine.ticks.Tick)
	lands := now + time.Duration(lag*float64(h.atLeast(delay)))
	if isLost {
		if lost.Reason != redlock.LossMaxHold {
			return
		}
		lands += min(0, time.Until(lost.Deadline))
	}
	if isRenewed := (p.steady() || p.available()) && h.root.lease == 0 && !h.pool.isClosed(); !isRenewed {
		lands = min(lands, h.deadline)
	}
	if lands > now {
		h.lands = lands
		k.w.stats.LateWrites++
		k.w.logf("%s gives up a write to %v fence %d, which lands in %v: %v", h.c.name, h.resources, h.fence, lands-now, h.failure)
	}
}

// lockDelay returns the lock delay that the documentation promises if h's function returns now,
// and has run for so long.
func (h *hold) lockDelay(ran time.Duration) time.Duration {
	grace := h.graceOfWork()
	byWork := min(10*max(0, ran), grace)
	switch {
	case h.failure == nil, h.failure == errLookup:
		return 0
	case h.work.Err() != nil:
		return grace
	case h.failure == errDeclined, h.failure == errDial:
		return 0
	case h.failure == errTimedOut && (h.caller.Err() == nil || !h.hadCaller):
		return byWork
	case h.root.grace > 0:
		return grace
	}
	return max(byWork, grace/5)
}

// hasLockDelay returns whether the lock is kept for a while if its work is interrupted.
func (h *hold) hasLockDelay() bool {
	return h.works && !h.reads && h.permits == 0 && h.graceOfWork() > 0
}

// writeLeft returns for how long h's write is still under way. That lasts whatever becomes of the
// process, but not once the owner has called Handoff. k.mu must be held.
func (k *checker) writeLeft(h *hold) time.Duration {
	if h.lands == 0 || h.root.passedOn || k.tampered[h.Token()] != untouched || h.corrected() || h.clouded() {
		return 0
	}
	return h.lands - h.c.machine.now()
}

// observedLoss notes a pool's report of a lost lock. No handle shows a loss during a lock delay.
// If the nodes have lost the keys, the pool releases the others, and the write is unprotected.
func (k *checker) observedLoss(p *pool, e redlock.Event) {
	if lost, ok := errors.AsType[*redlock.LostError](e.Err); !ok || lost.Reason != redlock.LossTaken || k.w.plan.durable() {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, h := range k.held {
		if h.pool == p && h.fence == e.Fence {
			h.lands = 0
		}
	}
}
