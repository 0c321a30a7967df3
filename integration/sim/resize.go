package sim

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// leaseRange has the extremes of what ExtendFor was given; 0 before the first call. The checker's
// mutex is held to write it.
type leaseRange struct{ shortest, longest atomic.Int64 }

func (h *hold) shortestLease() time.Duration {
	return cmp.Or(time.Duration(h.resized.shortest.Load()), h.lease)
}
func (h *hold) longestLease() time.Duration {
	return max(time.Duration(h.resized.longest.Load()), h.lease)
}

// leaseMayBeOver returns whether the shortest lease that the lock has had may have reached its
// grace, or its end. A tick is taken off the validity, and the lease may begin by a reading that
// lags by another.
func (h *hold) leaseMayBeOver() bool {
	return h.c.w.now()-h.began >= h.root.shortestLease()*98/100-2*time.Millisecond-2*h.c.machine.ticks.Tick-h.root.grace
}

// outranLongerLease returns whether a lease may be over while the nodes have yet to confirm a
// longer one. If that one is above the guard, it lives by renewals, so the lock reports a missing
// renewal and not the end of its lease.
func (h *hold) outranLongerLease() bool {
	root := h.root
	isUnderWay := root.extended.ago().Abs() < h.c.w.plan.NodeTimeout
	return root.shortestLease() < root.longestLease() && root.longestLease() > h.c.guard && isUnderWay && h.leaseMayBeOver()
}

// resize calls ExtendFor several times, for leases on both sides of the guard, beside whatever else
// happens to the lock.
func (c *client) resize(r *rand.Rand, h *hold, calls int) {
	p := c.w.plan
	for range calls {
		if !sleep(c.w.ctx, between(r, 0, pick(r, []time.Duration{0, 2 * p.NodeTimeout, p.TTL / 8}))) || h.Context().Err() != nil {
			return
		}
		c.machine.thaw()
		d := between(r, p.TTL/4, pick(r, []time.Duration{p.TTL / 2, p.TTL, 2 * p.TTL}))
		c.w.check.resizing(h, d)
		ctx, cancel := context.WithTimeout(always, between(r, 0, 4*p.NodeTimeout))
		if h.ExtendFor(ctx, d) != nil {
			c.w.check.notResized(h)
		}
		cancel()
	}
}

// notResized notes that ExtendFor has failed, after which only ValidUntil counts. That is short of
// both leases if the old one lived by renewals, and the new one does not.
func (k *checker) notResized(h *hold) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if left := time.Until(h.ValidUntil()); left > 0 && h.root.longestLease() > h.c.guard {
		h.root.resized.shortest.Store(int64(min(h.root.shortestLease(), k.w.now()+left-h.began)))
	}
}

// resizing notes that a lock's lease is about to be d. Its work then has no right to a later
// deadline that it has seen before.
func (k *checker) resizing(h *hold, d time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.w.logf("%s extends %v for %v", h.c.name, h.resources, d)
	root := h.root
	root.extended.in(0)
	root.resized.shortest.Store(int64(min(root.shortestLease(), d)))
	root.resized.longest.Store(int64(max(root.longestLease(), d)))
	for _, other := range k.held {
		if other.root == root {
			other.deadline = min(other.deadline, h.c.machine.now()+d*98/100)
		}
	}
}

// resizedLease makes a lease longer and shorter while its requests are lost, late and replayed.
func resizedLease(s *stage) {
	k := s.anyKind()
	k.lease = s.plan.TTL
	s.hold(s.holder, k, func(h *hold) {
		const calls = 200
		echo := pick(s.r, []time.Duration{0, time.Second})
		for i, l := range s.holder.links {
			l.worse.Store(2500)
			l.echo.Store(int64(echo))
			s.check.troubled(s.nodes[i], calls*s.plan.TTL/8)
			defer l.mend()
		}
		s.holder.resize(s.r, h, calls)
	})
}

// longerLeaseTooLate cuts a lease to little more than its grace, and asks for a long one before the
// nodes have answered. The grace is due between their two answers, and must begin.
func longerLeaseTooLate(s *stage) {
	const trip = 100 * time.Millisecond
	k := s.anyKind()
	k.lease, k.grace = s.plan.TTL, between(s.r, time.Second, longestGrace)
	s.hold(s.holder, k, func(h *hold) {
		extendFor := func(d time.Duration) {
			s.check.resizing(h, d)
			s.callers.Go(func() { _ = h.ExtendFor(always, d) })
		}
		s.pass(time.Second, 2*time.Second)
		for _, l := range s.holder.links {
			l.lag.Store(int64(trip))
		}
		extendFor((k.grace + trip*14/10) * 100 / 99) // the drift allowance takes a hundredth
		sleep(s.ctx, trip*8/10)
		extendFor(2 * s.plan.TTL)
		if s.holder.stay(h, trip) && s.ctx.Err() == nil {
			s.check.report(ruleGrace, "%v counts on a lease that no node has confirmed", h)
		}
	})
}
