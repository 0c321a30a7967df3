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
	Failure   *Failure  // the round that explains the loss, if any
	Ahead     bool      // the lock is not lost yet: its grace begins

	worded error // the result of Env.LossError
}

// Reason is the cause of a loss.
type Reason uint8

const (
	Silence   Reason = iota // no majority has renewed the lock by its deadline
	LeaseOver               // the time of WithLease is over
	MaxHold                 // the time of WithMaxHold is over
	Taken                   // so many nodes lack the token that no majority has it
	Revoked                 // like Taken, but revocation marks keep rivals out until the deadline
)

// trouble holds the warning signs that precede a loss at the deadline.
type trouble struct {
	failedRenewal *Failure // the last renewal, if it failed
	grace         *Loss    // nil until the grace begins
}

func (t *trouble) hasGrace() bool { return t != nil && t.grace != nil }

// CheckDeadline ends a lock whose deadline has passed, or that has followed a lost lock. Shortly
// before the deadline, if the lock has WithGrace, it cancels the handles' contexts. isHeld is also
// true if only the minimum hold remains.
func (a *Acquisition) CheckDeadline() (e Effects, isHeld bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isOrphan() {
		return a.lose(a.seenLoss), false
	}
	now := a.env.Clock.Now()
	if a.phase != held || a.proof.remaining(now) > 0 || a.proof.awaitsUnlock() {
		if a.graceIn(now) <= 0 {
			a.beginGrace(now)
		}
		return e, a.phase == held
	}
	why := newLoss(a, Loss{Reason: a.proof.expiryReason(now)})
	if why.Reason == MaxHold {
		a.keepPastMaxHold(now)
	}
	holdOutlastsWork := (a.Once || why.Reason == MaxHold) && a.proof.keep().left(now) > 0
	if holdOutlastsWork && a.handles != nil && a.seenLoss == nil {
		return a.loseWork(why, now), true
	}
	return a.lose(why), false
}

// lose stops renewing a lock that is lost, and ends its handles. Before the deadline, the remaining
// keys stay until the handles are unlocked: the caller's work needs time to stop, and a release
// would let the next owner in at once.
func (a *Acquisition) lose(why *Loss) Effects {
	report := ReportLost
	// The work is over and the lock has reached its agreed end: nothing was lost.
	if a.handles == nil && (why.Reason == LeaseOver || why.Reason == MaxHold) {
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

// loseWork ends the handles at the deadline of a lock whose minimum hold goes on. A release would
// let another host run the job again, so the rest of the hold begins instead.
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

// graceIn returns how long until WithGrace cancels the handles' contexts, ahead of the deadline;
// clock.Forever if that is not to come.
func (a *Acquisition) graceIn(now clock.Instant) time.Duration {
	if a.Grace == 0 || a.phase != held || a.handles == nil || a.trouble.hasGrace() {
		return clock.Forever
	}
	return min(a.proof.remaining(now)-a.Grace, clock.Forever)
}

// beginGrace cancels each handle's contexts without ending the handle, so that the work can stop
// while the lock is still valid.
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

// newLoss completes loss with the lock's resources, its deadline and the error for callers. A loss
// for lack of answers gets the last failed renewal as its explanation.
func newLoss(a *Acquisition, loss Loss) *Loss {
	if loss.Reason == Silence && a.trouble != nil {
		loss.Failure = a.trouble.failedRenewal
	}
	at := a.env.Wall() // read first, so that a pause cannot make the deadline later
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

// weigh counts an answer that lacks our owner token as evidence that the lock is lost. The lock is
// lost once so many nodes with a vote lack the token in one round that no majority can have had it:
// another client may then have had a quorum.
//
// Answers count even after the round is decided. A renewal sets missing keys again, so no later
// round would see what this one has seen, and the caller would never learn that its work was
// unprotected.
func (r *Round) weigh(v *Reply, wasRefilled bool) {
	p, lacks := &r.Acquisition.proof, v.Absent || wasRefilled
	if v.Kind == protocol.Refilled && r.Op != protocol.Hold { // the work is over by then
		p.refilledAt = max(p.refilledAt, r.start.Mono)
	}
	if r.kind == renewing {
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

// findsRefill returns whether the round is that of an Unlock, and a renewal has set the keys on
// node i again. Such keys count as lacking, unless a majority has confirmed the lock since. The
// round of a minimum hold is no such confirmation, because it counts the refilled keys.
func (r *Round) findsRefill(i int) bool {
	p := &r.Acquisition.proof
	isUnconfirmed := r.kind == unlocking && p.confirmedAt.Mono < p.refilledAt ||
		r.endsWork && p.long.workConfirmedAt < p.refilledAt
	return isUnconfirmed && p.grants[i].keys == keysRefilled
}

// mustFindKeys returns whether the keys cannot have expired on node i, so that their absence is
// evidence of a loss. This is true until the lock's end.
//
// A short minimum hold may end while the answers to Unlock, or to an earlier renewal, are in
// flight. Until the validity runs out, these answers still tell whether the lock was held until
// Unlock, unless an unanswered request may have shortened the expiry on the node.
func (r *Round) mustFindKeys(i int, now clock.Instant) bool {
	p := &r.Acquisition.proof
	ofTheWork := r.endsWork || r.isSuperseded()
	return p.remaining(now) > 0 || ofTheWork && !p.grants[i].inDoubt && p.validityLeft(now) > 0
}

// noteLoss records in the lock and its handles that the lock is lost, as soon as the answers show
// it, so that no Unlock returns nil while the renewal is unfinished.
func (r *Round) noteLoss() {
	if a := r.Acquisition; a.seenLoss == nil && r.evidence().isLost() {
		a.seeLoss(Loss{Reason: r.lossReason()})
	}
}

// seeLoss records a loss that has not ended the lock yet, and dismisses the lock's follower.
func (a *Acquisition) seeLoss(loss Loss) {
	a.seenLoss = newLoss(a, loss)
	for h := a.handles; h != nil; h = h.next {
		h.loss = a.seenLoss
	}
	a.gates().next.dismiss()
}

// evidence returns the tally that decides whether the lock is lost.
//
// A restarted node has forgotten an operator's revocation together with the keys, and its answer
// would still count as a grant (Round.bridge). So once any node shows a revocation, such nodes
// count as revoked, too.
func (r *Round) evidence() tally {
	t := r.tally
	if t.revoked > 0 {
		t.lacking += r.bridged
		t.revoked += r.bridged
	}
	return t
}

// lossReason returns why the round has found the lock lost: Revoked or Taken.
func (r *Round) lossReason() Reason {
	holding := max(0, r.tally.granted-r.bridged) // evidence counts r.bridged as revoked
	if r.kind == unlocking {                     // a release is granted with or without the token
		holding = len(r.votes) - r.tally.lacking
	}
	return r.evidence().lossReason(holding)
}

// unclaimedLoss returns the loss of the lock if a renewal's answers show it but its verdict does
// not. FinishRenewal would miss that loss, so Answered must end the lock. This happens if the
// answers arrive after the round is decided, or after the caller has given up.
func (r *Round) unclaimedLoss() *Loss {
	verdictTells := r.verdict == Undecided || r.verdict == Refused && r.tally.need == protocol.Majority(r.tally.nodes)
	if r.kind != renewing || verdictTells || !r.evidence().isLost() {
		return nil
	}
	return r.Acquisition.seenLoss
}

// judgeUnlock returns whether the round of an Unlock, which is a release or begins a minimum hold,
// has enough answers to tell if the lock was lost. Unlock must not return nil while pending answers
// could still show that the work was unprotected. A release records the loss in the unlocking
// handle; for a hold, FinishHold does that.
func (r *Round) judgeUnlock() bool {
	a, refilled := r.Acquisition, 0
	if r.noteLoss(); a.seenLoss != nil {
		if r.kind == unlocking {
			a.outcome.unlocker.loss = a.seenLoss
		}
		return true
	}
	for i := range a.proof.grants {
		// The round's own refills are in its tally already.
		if b := &r.votes[i]; a.proof.grants[i].keys == keysRefilled && b.Cast && b.Kind != protocol.Refilled {
			refilled++
		}
	}
	return r.tally.isSettled(refilled)
}
