package lease

import (
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
)

// renewalPlan is when the watchdog renews a lease.
type renewalPlan struct {
	at        clock.Mono
	round     *Round // the watchdog's renewal under way
	serial    uint32 // of the last result of NextDue
	onlyTopUp bool   // the renewal is needed only if a node lacks the lease
}

// begin plans the first look at a new lease, for when every node has had time to answer.
func (p *renewalPlan) begin(at clock.Mono) { p.at, p.onlyTopUp = at, true }

func (p *renewalPlan) set(at clock.Mono) { p.at, p.onlyTopUp = at, false }

// advance has the next renewal begin by the given time. One that is under way is finished first.
func (p *renewalPlan) advance(at clock.Mono) { p.at = min(p.at, at) }

// nextRenewal returns when to renew a lease that was confirmed at the given time: a third of the TTL later, less a random part, so that
// locks taken together spread out.
func nextRenewal(t *Terms, confirmed clock.Mono) clock.Mono {
	if t.Fixed {
		return clock.Never
	}
	third := t.TTL / 3
	return confirmed.Add(third - rand.N(third/8+1))
}

// nextTry returns when to repeat a renewal that has just failed.
func nextTry(t *Terms, now clock.Mono) clock.Mono {
	soon := min(time.Second, t.TTL/10)
	return now.Add(soon/2 + rand.N(soon/2+1))
}

// Entry returns the lease's entry in the watchdog's agenda.
func (l *Lease) Entry() *agenda.Entry { return &l.entry }

// NextDue returns when the watchdog has to attend to the lease. That is the earliest of its next renewal, the timeout of the one under way,
// its grace, its deadline, and the end of its minimum hold if nobody uses it.
func (l *Lease) NextDue() agenda.Due {
	l.mu.Lock()
	defer l.mu.Unlock()
	p, now := &l.proof, l.env.Clock.Now()
	at := now.Mono.Add(min(l.keptFor(now), l.graceIn(now)))
	if l.users == nil {
		at = min(at, now.Mono.Add(p.keep().left(now)))
	}
	if l.phase == held && p.awaitsUnlock() { // that call asks again
		at = clock.Never
	}
	if l.mayForgetHold() {
		at = now.Mono
	}
	if p.resized() != nil && !p.Fixed { // the renewal was planned under other terms
		l.plan.advance(now.Mono.Add(p.TTL / 3))
	}
	switch {
	case l.phase != held:
	case l.plan.round != nil:
		at = min(at, l.plan.round.answersDue)
	default:
		at = min(at, l.plan.at)
	}
	l.plan.serial++
	return agenda.Due{At: at, TTL: p.TTL, Serial: l.plan.serial}
}

// Duty is what the watchdog has to do with a round.
type Duty uint8

const (
	NoDuty        Duty = iota
	ExpireAnswers      // it is under way: call Expire
	SendTopUp          // send it; its verdict does not matter
	SendRenewal        // send it; after its verdict, call FinishRenewal and PlanNext
)

// Attend returns what is due for a held lease, or will be within the slack.
func (l *Lease) Attend(now clock.Instant, slack time.Duration) (Duty, *Round) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bid != nil && l.bid.isSpent(l.proof.grants) {
		l.bid = nil
	}
	switch p, due := &l.proof, l.plan.at; {
	case l.plan.round != nil:
		return ExpireAnswers, l.plan.round
	case due > now.Mono.Add(slack):
	case l.plan.onlyTopUp && p.holding(now, l.env.Voters.Votes) == l.env.N:
		l.plan.set(nextRenewal(p.Terms, p.began.Mono))
	case p.Fixed:
		l.plan.set(clock.Never)
		if r := newTopUp(l, now); r != nil {
			return SendTopUp, r
		}
	default:
		r := newRenewal(l, p.TTL)
		l.plan.round, r.answersDue, r.Lateness = r, now.Mono.Add(r.Timeout), max(0, now.Mono.Sub(due))
		l.plan.set(clock.Never)
		return SendRenewal, r
	}
	return NoDuty, nil
}

// PlanNext ends a renewal from Attend. The next one is due a third of the TTL after the start of one that succeeded, and soon after one
// that failed.
func (r *Round) PlanNext(succeeded bool) {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	next := nextRenewal(l.proof.Terms, r.start.Mono)
	if !succeeded {
		next = nextTry(l.proof.Terms, l.env.Clock.Mono())
	}
	l.plan.round = nil
	l.plan.advance(next)
}

// PlanRetry has the watchdog repeat a renewal that has failed in a caller's goroutine.
func (l *Lease) PlanRetry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.plan.set(nextTry(l.proof.Terms, l.env.Clock.Mono()))
}

// PlanAfterJump makes a renewal due now if a jump of our clock has left the lease less than half its validity.
func (l *Lease) PlanAfterJump() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if p, now := &l.proof, l.env.Clock.Now(); !p.Fixed && p.remaining(now) < p.Validity/2 {
		l.plan.advance(now.Mono)
	}
}
