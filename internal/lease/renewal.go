package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Purpose says what a renewal is for.
type Purpose uint8

const (
	ToKeep    Purpose = iota // a TTL from now
	ToExtend                 // a whole TTL or lease from now
	ToConfirm                // like ToKeep, but a fixed lease keeps its deadline and expiry
	ToSpread                 // like ToConfirm, but all nodes must grant
)

// Renewal makes a round that renews the lock on all nodes. The keys normally get a TTL from now,
// and with ToExtend a whole lease. ToConfirm and ToSpread must not prolong a fixed lease, so they
// ask only for its rest. ToSpread copies the lock to all nodes before a handoff.
//
// Both also dismiss a follower: a handoff moves the keys on which it relies, and ReserveFence may
// reserve its fencing token.
func (a *Acquisition) Renewal(purpose Purpose) (r *Round) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if purpose == ToConfirm || purpose == ToSpread {
		a.gates().next.dismiss()
	}
	switch p := &a.proof; {
	case purpose == ToExtend:
		r = newRenewal(a, p.Life())
	case purpose == ToKeep || !p.Fixed:
		r = newRenewal(a, p.TTL)
	default:
		confirmed := p.confirmedAt
		r = newRenewal(a, max(time.Millisecond, remaining(p.TTL, confirmed, a.env.Clock.Now())))
		r.countsFrom = &confirmed
	}
	if purpose == ToSpread {
		r.tally.need = a.env.N
	}
	return r
}

// newRenewal makes a round that sets the keys' expiry to ttl, or to the time left of a lease above
// the restart guard or of WithOnce's minimum hold, if that is longer. Once only a minimum hold is
// left, the expiry is the rest of the hold.
func newRenewal(a *Acquisition, ttl time.Duration) *Round {
	if a.proof.hold() != holdNotBegun {
		return newHoldRound(a)
	}
	now := a.env.Clock.Now()
	if a.Once {
		ttl = max(ttl, a.proof.keep().left(now))
	}
	return newRound(modes[a.Mode].renew, a, max(ttl, a.proof.lifetime().left(now)))
}

// newTopUp makes a round that gives the rest of a fixed lease to the nodes that lack the keys; nil
// if the lease is over. Such a lease gets no regular renewal that would set them.
func newTopUp(a *Acquisition, now clock.Instant) *Round {
	confirmed := a.proof.confirmedAt
	left := remaining(a.proof.TTL, confirmed, now)
	if left <= 0 {
		return nil
	}
	r := newRound(toppingUp, a, left)
	r.countsFrom, r.Place = &confirmed, protocol.HeldPlace
	for i, g := range a.proof.grants {
		if g.holds() {
			r.skip(i)
		}
	}
	return r
}

// RenewalResult is the result of a renewal.
type RenewalResult struct {
	Outcome RenewalOutcome
	Failure *Failure // Failed, Abandoned: what the nodes have said
	Cause   error    // why the lock has ended, before the renewal or by its answers; or nil
}

// RenewalOutcome says whether a renewal counts.
type RenewalOutcome uint8

const (
	Confirmed         RenewalOutcome = iota // by a majority, in time
	Failed                                  // no majority has confirmed the renewal
	Ended                                   // the lock has ended first
	Abandoned                               // the caller did not wait for the verdict
	Superseded                              // a minimum hold began: requests may have been dropped
	TransitAnswered                         // in transit: won, or refused, which adoption causes
	TransitUnanswered                       // in transit: too few nodes have answered
)

// FinishRenewal applies the verdict of a renewal. A refusal ends the lock. A lack of answers does
// not: the renewal is retried until the deadline. abandoned means that the caller has stopped
// waiting for the verdict.
func (r *Round) FinishRenewal(abandoned bool) (result RenewalResult, e Effects) {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	result, loss := r.judgeRenewal(abandoned)
	if loss != nil {
		result.Cause, e = loss.Err(), a.lose(loss)
	}
	if r.Scheduled {
		a.planNext(r, result.Outcome == Confirmed || result.Outcome == TransitAnswered)
		e.Reschedule = true
	}
	return result, e
}

// judgeRenewal returns what a decided renewal means for the lock, and the Loss if the lock must now
// end. Between Handoff and Adopt, a refusal is no loss: a successful Adopt causes one.
func (r *Round) judgeRenewal(abandoned bool) (RenewalResult, *Loss) {
	a := r.Acquisition
	switch {
	case a.phase != held:
		return RenewalResult{Outcome: Ended, Cause: a.outcome.cause}, nil
	case a.Mode == InTransit && r.verdict == Unknown:
		return RenewalResult{Outcome: TransitUnanswered}, nil
	case a.Mode == InTransit:
		return RenewalResult{Outcome: TransitAnswered}, nil
	case r.isSuperseded() && r.verdict != Refused:
		return RenewalResult{Outcome: Superseded}, nil
	case r.verdict == Won && a.seenLoss != nil:
		// Won only with keys that an earlier round set again. That round found the lock lost, but
		// its caller has yet to run.
		return RenewalResult{Outcome: Ended}, a.seenLoss
	case r.verdict == Won:
		if r.Op == protocol.Hold {
			a.proof.long.hold = holdStored
		}
		if a.trouble != nil {
			a.trouble.failedRenewal = nil
		}
		return RenewalResult{Outcome: Confirmed}, nil
	case abandoned && r.verdict == Unknown:
		return RenewalResult{Outcome: Abandoned, Failure: newFailure(r)}, nil
	}

	failed := RenewalResult{Outcome: Failed, Failure: newFailure(r)}
	a.trouble = cmp.Or(a.trouble, new(trouble))
	a.trouble.failedRenewal = failed.Failure
	if r.verdict != Refused {
		return failed, nil
	}
	loss := Loss{Reason: r.lossReason()}
	if loss.Reason != Revoked { // for Revoked, each node would only repeat the reason
		loss.Failure = failed.Failure
	}
	return failed, newLoss(a, loss)
}

// ExtendLease prolongs a long lease to the expiry that a majority has confirmed in this round. It
// returns false if the lock has ended.
func (r *Round) ExtendLease() bool {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	if p.hold() != holdNotBegun || p.remaining(now) <= 0 {
		return false
	}
	// Another call may have shortened the lease since this round was made.
	confirmed := Span{r.start, min(r.TTL, p.LongLease)}
	if confirmed.left(now) > p.lifetime().left(now) {
		p.long.lifetime = confirmed
	}
	return true
}
