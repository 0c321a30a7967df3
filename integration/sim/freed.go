package sim

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock/redlock"
)

// These checks are about how long a resource stays taken after its call has returned: for a
// minimum hold, for the lock delay after interrupted work, and for no other reason.

// stopped notes that h's function is about to return, and for how long that may keep its lock.
func (k *checker) stopped(h *hold) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !h.hasLockDelay() {
		return
	}
	lost, isLost := errors.AsType[*redlock.LostError](h.Err())
	from := k.w.now()
	delay := h.lockDelay(from - k.wonAt(h.root) + h.c.machine.ticks.Tick)
	if isLost && lost.Reason == redlock.LossMaxHold {
		// Its lock delay has begun by then. Stopping in good order calls that off, unless the lock
		// was to be kept anyway.
		if from += time.Until(lost.Deadline); h.root.freeAt > from {
			delay = h.graceOfWork()
		}
	}
	if delay == 0 {
		return
	}
	h.root.longestDelay = max(h.root.longestDelay, delay)
	until := from + delay
	if h.root.lease > 0 {
		until = min(until, k.w.now()+max(time.Until(h.ValidUntil()), h.leaseLeft()))
	}
	k.mayStay(h.root, until)
}

// mayStay notes until when the keys of a lock may stay without a handle. k.mu must be held.
func (k *checker) mayStay(h *hold, until time.Duration) {
	if h.freeAt == 0 {
		k.staying = append(k.staying, h)
	}
	h.freeAt = max(h.freeAt, until)
	k.kepts[h.Token()] = max(k.kepts[h.Token()], until+k.w.plan.NodeTimeout+3*time.Second)
}

// freed checks that the keys of a call that has returned err end in time. It does so where every
// request is answered, and no other call of the pool can share the lock.
func (k *checker) freed(c *claim, h *hold, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	isShared := slices.ContainsFunc(k.claimed[h.c], func(other *claim) bool {
		return other != c && slices.ContainsFunc(other.wanted, func(r string) bool { return slices.Contains(h.resources, r) })
	})
	if !k.w.plan.steady() || isShared || h.root.passedOn || h.pool.isClosed() {
		return
	}
	if !errors.Is(err, redlock.ErrLost) {
		k.endsInTime(h)
		return
	}
	k.w.during(k.w.plan.NodeTimeout, func() { // after a loss, the call does not wait for the nodes
		k.mu.Lock()
		defer k.mu.Unlock()
		k.endsInTime(h)
	})
}

// endsInTime checks that a majority has dropped h's keys, or will by the end of its minimum hold or
// lock delay. k.mu must be held.
func (k *checker) endsInTime(h *hold) {
	if k.w.ctx.Err() != nil || h.c.gone() || h.pool.isClosed() || k.tampered[h.Token()] != untouched {
		return
	}
	var allowed time.Duration
	if root := h.root; root.freeAt > 0 {
		// The keys get a drift allowance, and count from the arrival of their request.
		drift := max(root.minHold, root.longestDelay) / 50
		allowed = max(0, root.freeAt-k.w.now()) + drift + 4*k.w.plan.Delay + 4*time.Millisecond + 2*h.c.machine.ticks.Tick
	}
	for _, r := range h.resources {
		late := 0
		for _, n := range k.w.nodes {
			if slices.Contains(n.Tokens(keyOf(r)), h.Token()) && n.keepsOut(keyOf(r), h.Token()) > allowed {
				late++
			}
		}
		if late >= h.c.majority() {
			k.violate(ruleBlocks, "%v returned %v, but %d nodes keep %q for more than %v", h, h.failure, late, r, allowed)
			return
		}
	}
}
