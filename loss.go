package redlock

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// lossReason returns why a round has found the lock lost. a.mu must be held, as for all methods of round in this file.
func (r *round) lossReason() LossReason {
	holding := max(0, r.tally.granted-r.bridged) // evidence has counted these
	if r.kind == unlocking {                     // it is granted with or without the token
		holding = len(r.votes) - r.tally.lacking
	}
	return r.evidence().lossReason(holding)
}

// evidence returns what the round has found against the lock. Once a node shows a revocation, those that bridge the lock are taken to have
// forgotten theirs.
func (r *round) evidence() tally {
	t := r.tally
	if t.revoked > 0 {
		t.lacking += r.bridged
		t.revoked += r.bridged
	}
	return t
}

// weigh adds node i's answer to the tally, also after the verdict: a renewal sets missing keys again, so no later round would see what it saw.
func (r *round) weigh(i int, v protocol.Answer) {
	a := r.acq
	if v.Kind == protocol.Refilled {
		a.refilledAt = max(a.refilledAt, r.start.Mono)
	}
	if s := &a.grants[i]; r.kind == unlocking && s.keys == keysRefilled && a.confirmedAt.Mono < a.refilledAt {
		v.Absent = true // it has the token only by a refill, and no majority has confirmed the lock since
	}
	lacks := v.Absent || r.kind == renewing && (v.Kind == protocol.Denied || v.Kind == protocol.Refilled)
	if lacks && r.mustFindKeys(i, r.q.clock.Now()) {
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
func (r *round) mustFindKeys(i int, now clock.Instant) bool {
	a := r.acq
	ofTheWork := r == a.firstHold() || r.isSuperseded()
	return a.remaining(now) > 0 || ofTheWork && !a.grants[i].inDoubt && remaining(a.validity, a.confirmedAt, now) > 0
}

// noteLoss records a loss as soon as the tally shows it, so that no handle is unlocked with nil before the lock is ended.
func (r *round) noteLoss() {
	if a := r.acq; a.seenLoss == nil && r.evidence().isLost() {
		a.seenLoss = a.lostError(r.lossReason(), nil, r.q.clock)
		for u := a.users; u != nil; u = u.next {
			u.loss = a.seenLoss
		}
	}
}

// unclaimedLoss returns the loss that a renewal has shown although its verdict does not say so, so that finishRenewal will not end the lock.
func (r *round) unclaimedLoss() *LostError {
	if r.kind != renewing || !r.evidence().isLost() || r.verdict == undecided || r.verdict == refused && r.tally.need == r.q.majority {
		return nil
	}
	return r.acq.seenLoss
}

// judge returns whether the release of Unlock has enough answers to tell a loss. If there was one, the handle learns of it.
func (r *round) judge() bool {
	a, refilled := r.acq, 0
	for i := range a.grants {
		if s := &a.grants[i]; s.keys == keysRefilled && r.votes[i].cast {
			refilled++
		}
	}
	if r.noteLoss(); a.seenLoss != nil {
		a.outcome.release.by.loss = a.seenLoss
		return true
	}
	return r.tally.isSettled(refilled)
}

// lose ends a held lock because it can no longer prove ownership. Before its deadline, its handles keep the keys that are left.
func (q *quorum) lose(a *acquisition, why *LostError) {
	a.mu.Lock()
	if a.phase != held {
		a.mu.Unlock()
		return
	}
	q.watchdog.markLost(a)
	kind, count := evLost, &q.counters.lost
	if a.users == nil && (why.Reason == LossLease || why.Reason == LossMaxHold) { // kept for as long as agreed, after the work
		kind, count = evReleased, &q.counters.released
	}
	a.enter(draining, why)
	for u := a.users; u != nil; u = u.next {
		u.loss = why
		u.end(why)
	}
	ended := !a.isKept(q.clock.Now()) && a.end(why)
	ev := q.newEvent(kind, a)
	a.mu.Unlock()
	if ended {
		q.startRelease(a, nil)
	}
	if !a.reportsItsEnd() {
		return
	}
	count.Add(1)
	if kind == evLost {
		ev.Err = why
	}
	q.events.emit(kind, ev)
}

// checkDeadline ends a lock whose deadline has passed, and begins its grace when that is due. It returns whether the lock is held,
// if only for its minimum hold.
func (q *quorum) checkDeadline(a *acquisition) bool {
	a.mu.Lock()
	now := q.clock.Now()
	if a.phase != held || a.remaining(now) > 0 || a.isJudging() {
		defer a.mu.Unlock()
		if a.graceIn(now) <= 0 {
			a.beginGrace(now, q.clock)
		}
		return a.phase == held
	}
	err := a.expiryError(now, q.clock)
	if a.holdOutlasts(err, now) {
		finish := q.loseHandles(a, err, now)
		a.mu.Unlock()
		finish()
		return true
	}
	a.mu.Unlock()
	q.lose(a, err)
	return false
}
