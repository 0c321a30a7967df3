package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Loss says why a lock was lost. It is read-only.
type Loss struct {
	Reason    Reason
	Resources []string
	Deadline  time.Time // when the validity ends, or ended
	Failure   *Failure  // the round that explains it; nil if none does
	Ahead     bool      // the lock is not lost yet: its grace begins

	worded error // by Env.LossError
}

// Reason is the cause of a loss.
type Reason uint8

const (
	Silence   Reason = iota // no majority has renewed the lock by its deadline
	LeaseOver               // the time of WithLease is over
	MaxHold                 // the time of WithMaxHold is over
	Taken                   // so many nodes lack the token that no majority has it
	Revoked                 // the same, but an operator's marks keep rivals out until the deadline
)

// trouble is what comes before a loss at the deadline.
type trouble struct {
	failedRenewal *Failure // the last renewal, if it failed
	grace         *Loss    // nil until the grace begins
}

func (t *trouble) hasGrace() bool { return t != nil && t.grace != nil }

// CheckDeadline ends a lock whose deadline has passed, and begins its grace when that is due. isHeld is also true if only its minimum
// hold goes on.
func (a *Acquisition) CheckDeadline() (e Effects, isHeld bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.env.Clock.Now()
	if a.phase != held || a.proof.remaining(now) > 0 || a.proof.awaitsUnlock() {
		if a.graceIn(now) <= 0 {
			a.beginGrace(now)
		}
		return e, a.phase == held
	}
	why := newLoss(a, Loss{Reason: a.proof.expiryReason(now)})
	holdOutlastsWork := (a.Once || why.Reason == MaxHold) && a.proof.keep().left(now) > 0
	if holdOutlastsWork && a.handles != nil && a.seenLoss == nil {
		return a.loseWork(why, now), true
	}
	return a.lose(why), false
}

// lose ends the handles of a held lock. Before the deadline, they keep the keys that are left: the work needs time to stop, and a release
// would let the next owner in at once.
func (a *Acquisition) lose(why *Loss) Effects {
	report := ReportLost
	if a.handles == nil && (why.Reason == LeaseOver || why.Reason == MaxHold) { // kept for as long as agreed, after the work
		report = ReportReleased
	}
	a.enter(draining, why.Err())
	a.outcome.silenced = why.Reason == Silence
	for h := a.handles; h != nil; h = h.next {
		h.lose(why)
	}
	ended := !a.isKept(a.env.Clock.Now()) && a.end(why.Err())
	return Effects{Release: ended, Report: a.report(report), Err: why.Err()}
}

// loseWork ends the handles at the deadline of a lock whose minimum hold goes on. A release would let another host run the job again, so
// the rest of the hold begins in its place.
func (a *Acquisition) loseWork(why *Loss, now clock.Instant) Effects {
	for a.handles != nil {
		a.handles.lose(why)
		a.handles.leave(why.Err())
	}
	a.beginHold(now)
	a.proof.long.workLost = true
	a.plan.set(now.Mono)
	return Effects{Report: ReportLost, Err: why.Err(), HoldLeft: a.proof.keep().left(now), Reschedule: true}
}

// graceIn returns how long until the grace begins; clock.Forever if none is to come.
func (a *Acquisition) graceIn(now clock.Instant) time.Duration {
	if a.Grace == 0 || a.phase != held || a.handles == nil || a.trouble.hasGrace() {
		return clock.Forever
	}
	return min(a.proof.remaining(now)-a.Grace, clock.Forever)
}

// beginGrace ends the ctx of each handle, but not the handle. The work gets time to stop while the lock is still valid.
func (a *Acquisition) beginGrace(now clock.Instant) {
	a.trouble = cmp.Or(a.trouble, new(trouble))
	a.trouble.grace = newLoss(a, Loss{Reason: a.proof.expiryReason(now), Ahead: true})
	for h := a.handles; h != nil; h = h.next {
		h.graced = h.err == nil
		if h.cancel != nil {
			h.cancel(a.trouble.grace.Err())
		}
	}
}

// newLoss completes a loss with what the lock knows.
func newLoss(a *Acquisition, loss Loss) *Loss {
	if loss.Reason == Silence && a.trouble != nil {
		loss.Failure = a.trouble.failedRenewal
	}
	at := a.env.Wall() // first: a pause between the two readings must not make the deadline later
	loss.Resources, loss.Deadline = a.Resources(), at.Add(a.proof.proven(a.env.Clock.Now()))
	loss.worded = a.env.LossError(&loss)
	return &loss
}

// Err returns the error that callers get; nil for a nil loss.
func (loss *Loss) Err() error {
	if loss == nil {
		return nil
	}
	return loss.worded
}

// weigh counts an answer that lacks the token as evidence of a loss. The lock is lost once so many voting nodes lack it in one round that
// no majority can have had it, because another client may then have had a quorum.
//
// Answers count after the verdict, too. A renewal sets missing keys again, so no later round would see what this one has seen, and the
// caller would never learn that its work was unprotected.
func (r *Round) weigh(v *Reply) {
	p, lacks := &r.Acquisition.proof, v.Absent
	if v.Kind == protocol.Refilled {
		p.refilledAt = max(p.refilledAt, r.start.Mono)
	}
	switch r.kind {
	case unlocking: // it may have the token only by a refill, after which no majority has confirmed the lock
		lacks = lacks || p.grants[v.Node].keys == keysRefilled && p.confirmedAt.Mono < p.refilledAt
	case renewing:
		lacks = lacks || v.Kind == protocol.Denied || v.Kind == protocol.Refilled
	}
	if lacks && r.mustFindKeys(v.Node, r.Acquisition.env.Clock.Now()) {
		r.tally.lacking++
		if v.Revoked {
			r.tally.revoked++
		}
	}
	if r.kind == renewing {
		r.noteLoss()
	}
}

// mustFindKeys returns whether the keys cannot have expired on node i, so that their absence is evidence of a loss. That is so until the
// lock's end.
//
// A short minimum hold may end while the answers to Unlock, or to a renewal before it, are on their way. These still tell whether the work
// was protected, as long as its own deadline has not passed. But they tell nothing if an unanswered request may have cut the expiry on that
// node.
func (r *Round) mustFindKeys(i int, now clock.Instant) bool {
	p := &r.Acquisition.proof
	ofTheWork := r.endsWork || r.isSuperseded()
	return p.remaining(now) > 0 || ofTheWork && !p.grants[i].inDoubt && p.validityLeft(now) > 0
}

// noteLoss records a loss as soon as the evidence shows it, so that no handle is unlocked with nil before the renewal is finished.
func (r *Round) noteLoss() {
	if a := r.Acquisition; a.seenLoss == nil && r.evidence().isLost() {
		a.seenLoss = newLoss(a, Loss{Reason: r.lossReason()})
		for h := a.handles; h != nil; h = h.next {
			h.loss = a.seenLoss
		}
	}
}

// evidence returns what the round has found against the lock.
//
// A restarted node has forgotten an operator's revocation together with the keys, and would bridge the lock as if nothing had happened. So
// once any node shows a revocation, those that bridge the lock count as revoked, too.
func (r *Round) evidence() tally {
	t := r.tally
	if t.revoked > 0 {
		t.lacking += r.bridged
		t.revoked += r.bridged
	}
	return t
}

// lossReason returns why the round has found the lock lost.
func (r *Round) lossReason() Reason {
	holding := max(0, r.tally.granted-r.bridged) // evidence has counted these
	if r.kind == unlocking {                     // it is granted with or without the token
		holding = len(r.votes) - r.tally.lacking
	}
	return r.evidence().lossReason(holding)
}

// unclaimedLoss returns the loss that a renewal has shown although its verdict does not say so, so that FinishRenewal will not find it.
// That happens if the answers come after the verdict, or after its caller has given up.
func (r *Round) unclaimedLoss() *Loss {
	verdictTells := r.verdict == Undecided || r.verdict == Refused && r.tally.need == protocol.Majority(r.tally.nodes)
	if r.kind != renewing || verdictTells || !r.evidence().isLost() {
		return nil
	}
	return r.Acquisition.seenLoss
}

// judgeUnlock returns whether the release of Unlock has enough answers to tell if the lock was lost. If it was, the handle learns of it.
// Unlock must not return nil while the pending answers could still show that the work was unprotected.
func (r *Round) judgeUnlock() bool {
	a, refilled := r.Acquisition, 0
	if r.noteLoss(); a.seenLoss != nil {
		a.outcome.unlocker.loss = a.seenLoss
		return true
	}
	for i := range a.proof.grants {
		if a.proof.grants[i].keys == keysRefilled && r.votes[i].Cast {
			refilled++
		}
	}
	return r.tally.isSettled(refilled)
}
