package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
)

// These checks are about how a lock ends: a loss is reported in time, has a cause, and is never
// hidden.

// gave notes that the caller is done with a handle, right before it is unlocked or handed off.
func (k *checker) gave(h *hold) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if h.ended {
		return
	}
	k.covered(h)
	k.backed(h, time.Now())
	k.givenBack[h.Token()] = k.w.now()
	if p := k.w.plan; h.pool.isClosed() { // Close leaves the keys of a held lock to expire
		stay := p.TTL
		if !p.steady() { // a node may have missed the shortening of a lease
			stay = max(stay, h.leaseLeft())
		}
		h.root.abandoned = true
		k.kepts[h.Token()] = max(k.kepts[h.Token()], k.w.now()+stay)
	}
	h.owesLoss, h.ended = k.evidentLoss(h), true
	k.w.logf("%s gives back %v fence %d", h.c.name, h.resources, h.fence)
}

// Only the nodes' answers show these two losses.
const (
	wasRevoked = "it was revoked"
	wasDeleted = "its key was deleted"
)

// evidentLoss returns why the call that ends h now cannot miss that the lock is lost; "" if it can,
// or if it is not. k.mu must be held.
func (k *checker) evidentLoss(h *hold) string {
	p := k.w.plan
	isShared := slices.ContainsFunc(k.held, func(other *hold) bool { return other != h && other.Token() == h.Token() && other.isOpen() })
	switch how := k.tampered[h.Token()]; {
	case h.isLost():
		return "it was lost before"
	case h.pool.isClosed():
		if h.works && !h.clouded() && h.pool.closed.ago() > p.TTL {
			return "its work outlasted the pool by more than a TTL"
		}
	case !p.steady() || isShared: // no release is sent, or its answers may be lost
	case time.Until(h.ValidUntil()) < p.NodeTimeout:
		// The answers may come after the deadline, when a missing key proves nothing.
	case how == revoked:
		return wasRevoked
	case how == deleted:
		return wasDeleted
	}
	return ""
}

// result checks what Unlock, Do, Lead or Handoff returned for a handle that was used.
func (k *checker) result(h *hold, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.notePredecessorsLoss(h, err)
	var lost *redlock.LostError
	switch {
	case h.c.gone():
	case errors.Is(err, redlock.ErrHeld), errors.Is(err, redlock.ErrNoQuorum), errors.Is(err, redlock.ErrClosed):
		k.violate(ruleBegun, "%v: %v", h, err)
	case errors.As(err, &lost):
		k.caused(h, lost)
	case h.owesLoss == wasDeleted && slices.ContainsFunc(k.w.nodes, func(n *node) bool { return n.votes.said(h.Token()).escaped }):
		// that node and a refill may confirm the lock before a third one answers
	case h.owesLoss != "":
		k.violate(ruleHidden, "%v: %s, but the result is %v", h, h.owesLoss, err)
	}
}

// interrupted checks the end of a lock at the moment in which its holder learns of it.
func (k *checker) interrupted(h *hold) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var lost *redlock.LostError
	switch cause := context.Cause(h.Context()); {
	case h.ended:
	case errors.As(cause, &lost):
		k.w.stats.Lost++
		k.w.logf("%s lost %v fence %d: %v", h.c.name, h.resources, h.fence, lost)
		k.punctual(h)
		k.notHasty(h)
		k.caused(h, lost)
	case !h.pool.isClosed():
		k.violate(ruleCause, "%v, though its pool is open", h)
	}
}

// punctual checks that a loss that is reported now is not late. k.mu must be held.
func (k *checker) punctual(h *hold) {
	now, disturbed := k.w.now(), k.since(h)
	allowed := time.Millisecond
	if now-disturbed < 2*h.tick() {
		allowed = h.tick()
	}
	allowed += h.c.machine.overrun() // the pool has taken that off the validity
	if late := now - max(now+time.Until(h.ValidUntil()), disturbed); late > allowed && !h.late && !h.clouded() && !h.corrected() {
		k.violate(ruleTold, "%v, told %v late", h, late)
	}
}

// caused checks a loss in a schedule that should lose no lock. k.mu must be held.
func (k *checker) caused(h *hold, lost *redlock.LostError) {
	p := k.w.plan
	rivals := strings.Contains(lost.Error(), "another owner has the key, or it has expired") || strings.Contains(lost.Error(), "did not hold the key")
	switch {
	case !p.gentle(), h.corrected(), h.pool.isClosed(), k.tampered[h.Token()] != untouched:
	case lost.Reason == redlock.LossLease && !h.leaseMayBeOver():
		k.violate(ruleLease, "%v, with a lease of %v", h, h.root.lease)
	case lost.Reason == redlock.LossMaxHold && k.cutsMaxHold(h, lost):
		k.violate(ruleCut, "%v, with a maximum hold of %v", h, h.root.maxHold)
	case lost.Reason == redlock.LossMaxHold && h.root.maxHold > 0, lost.Reason == redlock.LossLease && h.root.lease > 0:
	case lost.Reason == redlock.LossSilence && h.outranLongerLease():
	case p.Class == alone && k.w.nodes[0].votes.said(h.Token()).barred:
		// The replica did not know yet that the lock had a new owner.
	case lost.Reason == redlock.LossTaken && p.Class == clocks:
		// A wrong clock may expire a key while rivals occupy the spare nodes.
	case lost.Reason != redlock.LossTaken && rivals:
		// Nodes were taken away, and rivals occupied the spare ones.
	case lost.Reason == redlock.LossSilence && graceOf(h) > 0 && k.hasNoSpareYet(h):
	case lost.Reason == redlock.LossSilence && graceOf(h) > 0 && h.TTL()*2/3-graceOf(h) < 3*h.c.machine.ticks.Tick:
		// Two ticks come off the time from the renewal to the grace, and less than one is left.
	default:
		k.violate(ruleCause, "%v: %v", h, lost)
	}
}

// cutsMaxHold returns whether a lock ends sooner than its maximum hold after the call returned.
// That is right only if the process stood still between the grant and the return. A clock
// that ticks may date the grant a tick early.
func (k *checker) cutsMaxHold(h *hold, lost *redlock.LostError) bool {
	held := k.w.now() + time.Until(lost.Deadline) - h.root.got
	return held < h.root.maxHold-time.Millisecond-h.c.machine.ticks.Tick && k.since(h) < h.root.began
}

// hasNoSpareYet returns whether just K nodes have granted a lock, and too little time has passed to
// replace one of them. The first renewal comes after a node timeout and gives a spare node the key.
// It waits for the silent node for up to two more, because that answer may show a loss. The spare
// node confirms the next try, a tenth of the TTL later at most. All that fits into a TTL, but a
// grace may begin before.
func (k *checker) hasNoSpareYet(h *hold) bool {
	p, granted := k.w.plan, 0
	for _, n := range k.w.nodes {
		if n.votes.said(h.Token()).answer > 0 {
			granted++
		}
	}
	return granted == p.Need && k.w.now()-h.root.got < 3*min(p.NodeTimeout, h.TTL()/4)+h.TTL()/10+10*p.Delay
}

// told checks that a holder learns of the end of its lock in time: within a tick of that end, or of
// the moment in which its process went on.
func (k *checker) told(h *hold, now time.Time) {
	if h.ended || h.late || h.clouded() || h.pool.isClosed() || h.c.machine.standing() > 0 {
		return
	}
	select {
	case <-h.Lost():
		return
	default:
	}
	over := k.w.now() - max(k.w.now()+h.ValidUntil().Sub(now), k.since(h))
	if over > h.tick() {
		h.late = true
		k.violate(ruleTold, "%v, over for %v", h, over)
	}
}

// leased checks that a lease lasts no longer than it should. k.mu must be held.
func (k *checker) leased(h *hold, now time.Time) {
	if h.root.lease > 0 && k.w.plan.steady() && h.valid(now) && h.ValidUntil().Sub(now) > h.leaseLeft()+k.w.plan.NodeTimeout {
		k.violate(ruleLease, "%v, with a lease of %v", h, h.root.lease)
	}
}

// since returns when the holder's process last went on after it stood still.
func (k *checker) since(h *hold) time.Duration {
	disturbed, paused := h.c.machine.since()
	return max(disturbed, paused)
}

// tick returns how late a process may notice the end of a lock if it did not run at that moment: a
// tick of its longest TTL.
func (h *hold) tick() time.Duration {
	return max(time.Millisecond, min(time.Second, h.longestTTL()/10)) + 2*time.Millisecond
}
