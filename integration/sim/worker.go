package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// shared are the resources that clients fight for. They are few, so that clients meet. The last two
// share a fence counter.
var shared = []string{"a", "b", "s", twin("s")}

// rare are the resources that are left alone for long, while nodes forget their fences.
var rare = []string{"r0", "r1", "r2", "r3", "r4", "r5"}

const prefix = "lock:"

// keyOf returns a resource's key.
func keyOf(resource string) string { return prefix + resource }

// work takes and releases locks until the schedule ends.
func (c *client) work(id int) {
	r := c.w.rng(actorWorker, id)
	own := fmt.Sprintf("own%d", id)
	for c.w.ctx.Err() == nil && !c.gone() {
		c.machine.thaw()
		if !sleep(c.w.ctx, between(r, 0, c.w.plan.Retry*4)) {
			return
		}
		if r.IntN(10) == 0 {
			c.uncontended(r, own)
		} else {
			c.contend(r)
		}
	}
}

// contend makes one call for resources that others want, too.
func (c *client) contend(r *rand.Rand) {
	p := c.w.plan
	names := []string{pick(r, shared)}
	switch n := r.IntN(36); {
	case n < 8:
		names = append(names, pick(r, shared), pick(r, shared))[:2+r.IntN(2)]
	case n == 8:
		names = []string{pick(r, rare)}
	case n < 27 && p.Seed%4 == 0: // in few schedules, and there often enough to fill it
		names = []string{semaphore}
	}
	ctx, cancel := context.WithTimeout(c.w.ctx, between(r, p.NodeTimeout/4, 2*p.TTL))
	defer cancel()
	if r.IntN(64) == 0 {
		cancel()
	}
	_ = c.with(ctx, p.drawCall(r, names), func(h *hold) {
		if h.works && r.IntN(8) == 0 {
			c.failAtOnce(r, h)
			return
		}
		if r.IntN(4) == 0 { // the caller hangs up
			defer time.AfterFunc(between(r, 0, pick(r, []time.Duration{p.Retry, p.TTL})), cancel).Stop()
		}
		c.useFully(r, h)
	})
}

// uncontended tries a resource that nobody else wants. In some classes that must succeed.
func (c *client) uncontended(r *rand.Rand, own string) {
	p, began := c.w.plan, c.w.now()
	k := p.drawCall(r, []string{own})
	k.method, k.minHold = byTry, 0 // the next call must find it free
	var held *hold
	err := c.with(always, k, func(h *hold) { held = h; c.use(r, h) })
	if held != nil && k.maxHold > 0 && held.hasLockDelay() && held.isLost() { // and not in a lock delay
		sleep(c.w.ctx, held.graceOfWork()+p.NodeTimeout)
	}
	if err != nil && p.available() && began > max(c.w.warmUp(), c.w.recovered()) {
		c.refused(own, began, err)
	}
}

// useFully uses a lock, and sometimes nests another call in it, hands it off or writes.
func (c *client) useFully(r *rand.Rand, h *hold) {
	if r.IntN(16) == 0 { // this handle may outlive the outer one
		r := fork(r)
		c.w.callers.Go(func() { c.nest(r, h) })
	}
	c.use(r, h)
	if r.IntN(16) == 0 || h.isLost() && r.IntN(4) == 0 {
		c.nest(r, h)
	}
	if c.w.plan.HandsOver && !h.reads && !h.root.runsOnce() && r.IntN(4) == 0 {
		c.passOn(r, h)
	} else {
		c.conclude(r, h)
	}
}

// nest asks for resources that the call's ctx holds already. The ctx does not end with the outer
// lock.
func (c *client) nest(r *rand.Rand, outer *hold) {
	c.machine.thaw()
	k := c.w.plan.drawCall(r, outer.Resources()[r.IntN(len(outer.resources)):])
	k.outer, k.nested, k.permits = outer, true, outer.permits
	if outer.reads {
		k.method, k.reads = pick(r, []method{byLock, byTry}), true
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(outer.Context()), c.w.plan.TTL)
	defer cancel()
	_ = c.with(ctx, k, func(h *hold) { c.use(r, h); c.conclude(r, h) })
}

// use holds a lock: mostly for a moment, sometimes past its TTL, sometimes until it ends. Work may
// take a while to stop.
func (c *client) use(r *rand.Rand, h *hold) {
	p := c.w.plan
	d := between(r, 0, 2*p.Retry)
	often := 20
	if p.Class == isolation || p.Class == operator {
		often = 5
	}
	switch r.IntN(often) {
	case 0:
		d = between(r, 0, 3*p.TTL)
	case 1:
		d = between(r, 0, p.TTL)
	}
	if h.limited() && r.IntN(6) == 0 { // relies on the limit
		d = 3 * p.TTL
	}
	if r.IntN(6) == 0 {
		after := between(r, 0, min(d, pick(r, []time.Duration{0, 2 * p.NodeTimeout, p.TTL})))
		limit := between(r, p.NodeTimeout/4, 2*p.NodeTimeout)
		c.w.callers.Go(func() { c.extend(h, after, limit) })
	}
	if h.root.lease > 0 && r.IntN(4) == 0 {
		r := fork(r)
		c.w.callers.Go(func() { c.resize(r, h, 1+r.IntN(3)) })
	}
	if !c.stay(h, d) && (h.works || h.pool.isClosed()) {
		sleep(c.w.ctx, between(r, 0, pick(r, []time.Duration{0, p.TTL / 4, 2 * p.TTL})))
	}
	c.machine.thaw()
}

// extend calls Extend beside whatever else happens to the lock.
func (c *client) extend(h *hold, after, limit time.Duration) {
	sleep(c.w.ctx, after)
	c.machine.thaw()
	ctx, cancel := context.WithTimeout(always, limit)
	defer cancel()
	h.root.extended.in(0)
	_ = h.Extend(ctx)
}

// stay holds a lock for d. It returns false as soon as the lock has ended.
func (c *client) stay(h *hold, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-h.Context().Done():
		c.w.check.interrupted(h)
		return false
	case <-timer.C:
	case <-c.w.ctx.Done():
	}
	return true
}

// refused reports that a client did not get a free resource.
func (c *client) refused(resource string, began time.Duration, err error) {
	if c.w.ctx.Err() == nil {
		c.w.check.report(ruleRefused, "%s asked for %s at %v: %v", c.name, resource, began, err)
	}
}
