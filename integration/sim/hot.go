package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// A pool makes followers only while several of its plain calls wait for one resource, and their
// work is short. The workers' calls are too few and too varied for that.

// accounts are resources that only bursts want. No worker holds them for long, so runs get longer.
var accounts = []string{"h0", "h1", "h2"}

// throng lets bursts of calls come until the schedule ends.
func (c *client) throng() {
	r := c.w.rng(actorThrong, c.index)
	for sleep(c.w.ctx, between(r, 0, c.w.plan.Time/8)) && !c.gone() {
		c.burst(r, pick(r, [][]string{shared, accounts, accounts, accounts}), 4+r.IntN(12))
	}
}

// burst makes so many calls at once for the first of the resources, and waits for them.
func (c *client) burst(r *rand.Rand, resources []string, calls int) {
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
			_ = c.with(ctx, p.drawPayment(r, resources), func(h *hold) { c.pay(r, h) })
		})
	}
}

// drawPayment returns a call of a burst. Few have options, or do not want the first resource.
func (p plan) drawPayment(r *rand.Rand, resources []string) call {
	k := plainCall(r, resources)
	switch r.IntN(24) {
	case 0:
		k.terms = p.drawTerms(r)
	case 1: // it is in the way of followers that want both
		k.names = resources[1:2]
	}
	return k
}

// plainCall returns a call that may follow another, and be followed. It wants the first of three
// resources, alone or with others.
func plainCall(r *rand.Rand, of []string) call {
	names := pick(r, [][]string{of[:1], of[:1], of[:1], of[:2], {of[0], of[2]}, of[:3]})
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
	case n == 3:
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
