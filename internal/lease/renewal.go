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
	ToConfirm                // like ToKeep, but it moves neither the deadline of a fixed lease nor the expiry of its keys
	ToSpread                 // like ToConfirm, but only the grants of all nodes win it
)

// Renewal makes a round that renews the lease on all nodes. Call FinishRenewal after its verdict.
func (l *Lease) Renewal(purpose Purpose) (r *Round) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch p := &l.proof; {
	case purpose == ToExtend:
		r = newRenewal(l, p.Life())
	case purpose == ToKeep || !p.Fixed:
		r = newRenewal(l, p.TTL)
	default:
		confirmed := p.confirmedAt
		r = newRenewal(l, max(time.Millisecond, remaining(p.TTL, confirmed, l.env.Clock.Now())))
		r.countsFrom = &confirmed
	}
	if purpose == ToSpread {
		r.tally.need = l.env.N
	}
	return r
}

// newRenewal makes a round that gives the keys ttl, or the rest of a long lease or of WithOnce if that is more. Once a minimum hold has
// begun, they get its rest.
func newRenewal(l *Lease, ttl time.Duration) *Round {
	if l.proof.hold() != holdNotBegun {
		return newHoldRound(l)
	}
	now := l.env.Clock.Now()
	if l.Once {
		ttl = max(ttl, l.proof.keep().left(now))
	}
	return newRound(lockKinds[l.Kind].renew, l, max(ttl, l.proof.term().left(now)))
}

// newTopUp makes a round that gives the rest of a fixed lease to the nodes that lack it; nil if there is no rest.
func newTopUp(l *Lease, now clock.Instant) *Round {
	confirmed := l.proof.confirmedAt
	left := remaining(l.proof.TTL, confirmed, now)
	if left <= 0 {
		return nil
	}
	r := newRound(toppingUp, l, left)
	r.countsFrom, r.Place = &confirmed, protocol.HeldPlace
	for i, g := range l.proof.grants {
		if g.holds() {
			r.skip(i)
		}
	}
	return r
}

// Renewal is what has come of a renewal.
type Renewal struct {
	Outcome RenewalOutcome
	Failure *Failure // Failed, Abandoned: what the nodes have said
	Loss    *Loss    // not nil: call Lose
	Cause   error    // Ended: why
}

// RenewalOutcome says whether a renewal counts.
type RenewalOutcome uint8

const (
	Confirmed       RenewalOutcome = iota // by a majority, in time
	Failed                                // no majority has confirmed it
	Ended                                 // the lease has ended first
	Abandoned                             // its caller did not wait for the verdict, which says nothing about the lock
	Superseded                            // the last Unlock has come since, and its requests may have been dropped
	TransitAnswered                       // it is no alarm if too few nodes have a lock in transit: it was adopted, or will be
	TransitUnanswered
)

// FinishRenewal applies the verdict of a renewal. Call CheckDeadline first: a round that was won after the deadline has won nothing.
func (r *Round) FinishRenewal(abandoned bool) Renewal {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.phase != held:
		return Renewal{Outcome: Ended, Cause: l.outcome.cause}
	case l.Kind == InTransit && r.verdict == Unknown:
		return Renewal{Outcome: TransitUnanswered}
	case l.Kind == InTransit:
		return Renewal{Outcome: TransitAnswered}
	case r.isSuperseded() && r.verdict != Refused:
		return Renewal{Outcome: Superseded}
	case r.verdict == Won && l.seenLoss != nil: // by the keys that an earlier round has set again, whose caller has yet to run
		return Renewal{Outcome: Ended, Loss: l.seenLoss, Cause: l.seenLoss.Err()}
	case r.verdict == Won:
		if r.Op == protocol.Hold {
			l.proof.long.hold = holdStored
		}
		if l.trouble != nil {
			l.trouble.failedRenewal = nil
		}
		return Renewal{Outcome: Confirmed}
	case abandoned && r.verdict == Unknown:
		return Renewal{Outcome: Abandoned, Failure: newFailure(r)}
	}

	failed := Renewal{Outcome: Failed, Failure: newFailure(r)}
	l.trouble = cmp.Or(l.trouble, new(trouble))
	l.trouble.failedRenewal = failed.Failure
	if r.verdict == Refused {
		loss := Loss{Reason: r.lossReason()}
		if loss.Reason != Revoked { // or else each node would only repeat the reason
			loss.Failure = failed.Failure
		}
		failed.Loss = newLoss(l, loss)
	}
	return failed
}

// ExtendTerm prolongs a long lease to the expiry that a majority has confirmed in this round. It returns false if the lock has ended.
func (r *Round) ExtendTerm() bool {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	p, now := &l.proof, l.env.Clock.Now()
	if p.hold() != holdNotBegun || p.remaining(now) <= 0 {
		return false
	}
	confirmed := Span{r.start, min(r.TTL, p.LongLease)} // another call may have shortened the lease since
	if confirmed.left(now) > p.term().left(now) {
		p.long.term = confirmed
	}
	return true
}
