package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// owns returns for how long h counts as an owner if nothing renews it; 0 or less: it is none. An
// owner is a valid handle, a minimum hold, or an interrupted write. So is work that the library has
// started or Close has ended, until its deadline. k.mu must be held.
func (k *checker) owns(h *hold) time.Duration {
	return max(k.ownsWhileAlive(h), k.onceLeft(h), k.writeLeft(h))
}

// onceLeft returns the rest of a WithOnce. It lasts whatever becomes of the process, but is
// measured by its clock. k.mu must be held.
func (k *checker) onceLeft(h *hold) time.Duration {
	if h.onceUntil == 0 || !k.w.plan.durable() || k.tampered[h.Token()] != untouched || h.corrected() || h.clouded() {
		return 0
	}
	return h.onceUntil - h.c.machine.now()
}

// ownsWhileAlive is the part of owns that ends with the process.
func (k *checker) ownsWhileAlive(h *hold) time.Duration {
	if h.clouded() || h.c.gone() || k.tampered[h.Token()] >= shaken {
		return 0
	}
	now := h.c.machine.now()
	if left := time.Until(h.ValidUntil()); left > 0 && !h.ended {
		h.deadline = now - h.c.machine.lag() + left
		return left
	}
	if h.pool.isClosed() && h.root.lease > 0 { // Close shortens a lease to a TTL
		h.deadline = min(h.deadline, now-h.pool.closes.ago()+h.atLeast(cmp.Or(h.root.ttl, k.w.plan.TTL)))
	}
	switch {
	case (h.works || h.wasClosed()) && !h.ended:
		return h.deadline - now
	case !k.w.plan.durable() || k.tampered[h.Token()] != untouched:
		// A minimum hold ends with a loss, which no handle shows.
		return 0
	case k.w.plan.steady() && !h.limited() && !h.abandoned:
		// Every request succeeds, so it is an owner at this moment, also after Close.
		return min(time.Nanosecond, h.keepUntil-now)
	}
	return min(h.deadline, h.keepUntil) - now
}

// holdEnd returns until when the minimum hold of a new lock must last, by its machine's clock.
func (k *checker) holdEnd(h *hold) time.Duration {
	granted := h.got
	if h.lease > h.c.guard { // a second round has followed the grant
		granted = k.firstGrant(h)
		if k.since(h) >= granted { // the clock may have jumped since
			return 0
		}
	}
	return h.earliestEnd(granted)
}

// onceEnd returns until when the WithOnce of a new lock must last, by its machine's clock; 0 if it
// has none.
func (k *checker) onceEnd(h *hold) time.Duration {
	if !h.runsOnce() {
		return 0
	}
	return h.earliestEnd(k.firstGrant(h))
}

// earliestEnd returns when the minimum hold of a new lock may end, by its machine's clock, if it
// was granted at the given time.
func (h *hold) earliestEnd(granted time.Duration) time.Duration {
	at := h.c.machine.now() - (h.got - granted)
	rest, _ := h.restOfHold(max(0, at-h.called))
	return at + h.atLeast(rest)
}

// atLeast returns how long keys last at least that are to stay for d. The nodes' clocks measure it,
// from a reading of the client's clock that may lag by a tick.
func (h *hold) atLeast(d time.Duration) time.Duration {
	return d*99/100 - time.Millisecond - h.c.machine.ticks.Tick
}

// firstGrant returns when the first node granted a lock.
func (k *checker) firstGrant(h *hold) time.Duration {
	granted := cmp.Or(h.got, k.w.now())
	for _, n := range k.w.nodes {
		granted = min(granted, cmp.Or(n.votes.said(h.Token()).first, granted))
	}
	return granted
}

// overlaps checks that nobody else owns one of h's resources. k.mu must be held.
func (k *checker) overlaps(h *hold) {
	if k.owns(h) <= 0 {
		return
	}
	for _, other := range k.held {
		if other.root == h.root || h.reads && other.reads {
			continue
		}
		for _, r := range h.resources {
			if slices.Contains(other.resources, r) && k.owns(other) > 0 {
				rule := ruleOwners
				if max(k.writeLeft(other), k.writeLeft(h)) > 0 {
					rule = ruleWrite
				}
				k.violate(rule, "%q: %v and %v", r, other, h)
				return
			}
		}
	}
}

// covered checks that a majority keeps others out for as long as h counts as an owner. It needs no
// rival to find a key that was released or shortened too early. k.mu must be held.
func (k *checker) covered(h *hold) {
	left := k.owns(h)
	if left <= 0 || !k.w.plan.durable() {
		return
	}
	if h.valid(time.Now()) {
		left = max(left, time.Until(h.ValidUntil())+h.c.machine.overrun())
	}
	for _, r := range h.resources {
		covering := 0
		for _, n := range k.w.nodes {
			if n.keepsOut(keyOf(r), h.Token()) >= left {
				covering++
			}
		}
		if covering < h.c.majority() {
			rule := ruleCovered
			if k.writeLeft(h) >= left { // as in overlaps, whichever sees it first
				rule = ruleWrite
			}
			k.violate(rule, "%v owns %q for another %v, but only %d nodes keep it for so long", h, r, left, covering)
			return
		}
	}
}

// keepsOut returns for how long a key keeps the token's rivals out. A revocation mark does that,
// too, and so does the token of a follower's predecessor.
func (n *node) keepsOut(key, token string) (left time.Duration) {
	m, key := n.master(), n.slot.Tag+key
	m.Do(func() {
		v, ok := m.Get(key)
		ends := v.Expires.UnixMilli()
		switch {
		case !ok:
			return
		case v.S == protocol.SharedValue:
			ends = min(ends, m.ReadsUntil(key, token))
		case !n.w.succession.standsFor(v.S, token) && !isMark(v.S):
			return
		}
		left = time.UnixMilli(ends + 1).Sub(m.Now())
	})
	return left
}
