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

// CheckDeadline ends a lease whose deadline has passed, and begins its grace when that is due. isHeld is also true if only its minimum
// hold goes on.
func (l *Lease) CheckDeadline() (e Ending, isHeld bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.Clock.Now()
	if l.phase != held || l.proof.remaining(now) > 0 || l.proof.awaitsUnlock() {
		if l.graceIn(now) <= 0 {
			l.beginGrace(now)
		}
		return e, l.phase == held
	}
	why := newLoss(l, Loss{Reason: l.proof.expiryReason(now)})
	if (l.Once || why.Reason == MaxHold) && l.users != nil && l.seenLoss == nil && l.proof.keep().left(now) > 0 {
		return l.loseWork(why, now), true
	}
	return l.lose(why), false
}

// Lose ends a held lease because the answers to a renewal have shown a loss.
func (l *Lease) Lose(why *Loss) Ending {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.phase != held {
		return Ending{}
	}
	return l.lose(why)
}

// lose ends the handles. Before the deadline, they keep the keys that are left.
func (l *Lease) lose(why *Loss) Ending {
	report := ReportLost
	if l.users == nil && (why.Reason == LeaseOver || why.Reason == MaxHold) { // kept for as long as agreed, after the work
		report = ReportReleased
	}
	l.enter(draining, why.Err())
	l.outcome.silenced = why.Reason == Silence
	for u := l.users; u != nil; u = u.next {
		u.lose(why)
	}
	ended := !l.isKept(l.env.Clock.Now()) && l.end(why.Err())
	return Ending{Release: ended, Report: l.report(report), Err: why.Err()}
}

// loseWork ends the handles, and begins the rest of the minimum hold in place of a release.
func (l *Lease) loseWork(why *Loss, now clock.Instant) Ending {
	for l.users != nil {
		l.users.lose(why)
		l.users.leave(why.Err())
	}
	l.beginHold(now)
	l.proof.long.workLost = true
	l.plan.set(now.Mono)
	return Ending{Hold: l.proof.keep().left(now), Report: ReportLost, Err: why.Err()}
}

// graceIn returns how long until the grace begins; clock.Forever if none is to come.
func (l *Lease) graceIn(now clock.Instant) time.Duration {
	if l.Grace == 0 || l.phase != held || l.users == nil || l.trouble.hasGrace() {
		return clock.Forever
	}
	return min(l.proof.remaining(now)-l.Grace, clock.Forever)
}

// beginGrace ends the ctx of each handle, but not the handle.
func (l *Lease) beginGrace(now clock.Instant) {
	l.trouble = cmp.Or(l.trouble, new(trouble))
	l.trouble.grace = newLoss(l, Loss{Reason: l.proof.expiryReason(now), Ahead: true})
	for u := l.users; u != nil; u = u.next {
		u.graced = u.err == nil
		if u.cancel != nil {
			u.cancel(l.trouble.grace.Err())
		}
	}
}

// newLoss completes a loss with what the lease knows.
func newLoss(l *Lease, loss Loss) *Loss {
	if loss.Reason == Silence && l.trouble != nil {
		loss.Failure = l.trouble.failedRenewal
	}
	at := l.env.Wall() // first: a pause between the two readings must not make the deadline later
	loss.Resources, loss.Deadline = l.Resources(), at.Add(l.proof.proven(l.env.Clock.Now()))
	loss.worded = l.env.LossError(&loss)
	return &loss
}

// Err returns the error that callers get; nil for a nil loss.
func (loss *Loss) Err() error {
	if loss == nil {
		return nil
	}
	return loss.worded
}

// weigh counts an answer that lacks the token as evidence of a loss. It does so after the verdict, too: a renewal sets missing keys again,
// so no later round would see what it saw.
func (r *Round) weigh(v *Reply) {
	p, lacks := &r.Lease.proof, v.Absent
	if v.Kind == protocol.Refilled {
		p.refilledAt = max(p.refilledAt, r.start.Mono)
	}
	switch r.kind {
	case unlocking: // it may have the token only by a refill, after which no majority has confirmed the lock
		lacks = lacks || p.grants[v.Node].keys == keysRefilled && p.confirmedAt.Mono < p.refilledAt
	case renewing:
		lacks = lacks || v.Kind == protocol.Denied || v.Kind == protocol.Refilled
	}
	if lacks && r.mustFindKeys(v.Node, r.Lease.env.Clock.Now()) {
		r.tally.lacking++
		if v.Revoked {
			r.tally.revoked++
		}
	}
	if r.kind == renewing {
		r.noteLoss()
	}
}

// mustFindKeys returns whether the keys cannot have expired on node i. The answers to Unlock, and to renewals before it, may come after the end
// of a minimum hold; they still tell of the work, unless an earlier request has cut the expiry.
func (r *Round) mustFindKeys(i int, now clock.Instant) bool {
	p := &r.Lease.proof
	ofTheWork := r.endsWork || r.isSuperseded()
	return p.remaining(now) > 0 || ofTheWork && !p.grants[i].inDoubt && remaining(p.Validity, p.confirmedAt, now) > 0
}

// noteLoss records a loss as soon as the evidence shows it, so that no handle is unlocked with nil before Lose is called.
func (r *Round) noteLoss() {
	if l := r.Lease; l.seenLoss == nil && r.evidence().isLost() {
		l.seenLoss = newLoss(l, Loss{Reason: r.lossReason()})
		for u := l.users; u != nil; u = u.next {
			u.loss = l.seenLoss
		}
	}
}

// evidence returns what the round has found against the lock. Once a node shows a revocation, those that bridge the lock are taken to have
// forgotten theirs.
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
func (r *Round) unclaimedLoss() *Loss {
	if r.kind != renewing || !r.evidence().isLost() || r.verdict == Undecided || r.verdict == Refused && r.tally.need == protocol.Majority(r.tally.nodes) {
		return nil
	}
	return r.Lease.seenLoss
}

// judgeUnlock returns whether the release of Unlock has enough answers to tell a loss. If there was one, the handle learns of it.
func (r *Round) judgeUnlock() bool {
	l, refilled := r.Lease, 0
	if r.noteLoss(); l.seenLoss != nil {
		l.outcome.unlocker.loss = l.seenLoss
		return true
	}
	for i := range l.proof.grants {
		if l.proof.grants[i].keys == keysRefilled && r.votes[i].Cast {
			refilled++
		}
	}
	return r.tally.isSettled(refilled)
}
