package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// A pool makes followers only while several of its plain calls wait for one resource, and their
// work is short. The workers' calls are too few and too varied for that.

// throng lets bursts of calls come for a hot resource until the schedule ends.
func (c *client) throng() {
	r := c.w.rng(actorThrong, c.index)
	for sleep(c.w.ctx, between(r, 0, c.w.plan.Time/8)) && !c.gone() {
		c.burst(r, 3+r.IntN(8))
	}
}

// burst makes so many calls at once for the hot resource, and waits for them.
func (c *client) burst(r *rand.Rand, calls int) {
	var all sync.WaitGroup
	defer all.Wait()
	for range calls {
		r := fork(r)
		all.Go(func() {
			p := c.w.plan
			sleep(c.w.ctx, between(r, 0, p.Delay))
			c.machine.thaw()
			ctx, cancel := context.WithTimeout(c.w.ctx, between(r, p.TTL/4, 4*p.TTL))
			defer cancel()
			if r.IntN(16) == 0 { // the caller hangs up, perhaps at the gate
				defer time.AfterFunc(between(r, 0, time.Duration(4*calls)*p.Delay), cancel).Stop()
			}
			_ = c.with(ctx, p.drawPayment(r), func(h *hold) { c.pay(r, h) })
		})
	}
}

// drawPayment returns a call for the hot resource, alone or with others. Few have options.
func (p plan) drawPayment(r *rand.Rand) call {
	k := plainCall(r)
	if r.IntN(12) == 0 {
		k.terms = p.drawTerms(r)
	}
	return k
}

// plainCall returns a call for the hot resource that may follow another, and be followed.
func plainCall(r *rand.Rand) call {
	names := pick(r, [][]string{shared[:1], shared[:1], shared[:1], shared[:2], {shared[0], shared[2]}, shared[:3]})
	return call{method: pick(r, []method{byLock, byDo}), names: names, works: r.IntN(2) == 0}
}

// pay works for a few round trips at most. Sometimes it does what must dismiss a follower, or
// whatever a worker does.
func (c *client) pay(r *rand.Rand, h *hold) {
	c.stay(h, between(r, 0, pick(r, []time.Duration{0, 2, 6})*c.w.plan.Delay))
	switch n := r.IntN(24); {
	case n == 0 && h.works:
		c.failAtOnce(r, h)
	case n == 1:
		c.reserve(r, h)
	case n == 2 && c.w.plan.HandsOver && !h.root.runsOnce():
		c.passOn(r, h)
	case n == 3 || n == 4:
		c.useFully(r, h)
	}
}

// reserve calls ReserveFence with a number above the fencing token that a follower has got.
func (c *client) reserve(r *rand.Rand, h *hold) {
	c.machine.thaw()
	fence := h.fence + uint64(between(r, 0, min(c.w.plan.TTL/8, 100*c.w.plan.Delay)).Microseconds())
	if h.ReserveFence(always, fence) != nil {
		return
	}
	k := c.w.check
	k.mu.Lock()
	defer k.mu.Unlock()
	h.root.reserved = max(h.root.reserved, fence)
	c.w.logf("%s reserves fence %d for %v", c.name, fence, h.resources)
}
