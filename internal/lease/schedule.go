package lease

import (
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
)

// renewalPlan is when the watchdog renews a lock.
type renewalPlan struct {
	at        clock.Mono // when the next renewal begins
	round     *Round     // the watchdog's renewal under way
	serial    uint32     // numbers the results of NextDue, so that the agenda can ignore stale ones
	onlyTopUp bool       // the renewal is needed only if a node lacks the lock
}

// begin plans the first check of a new lock, for when every node has had time to answer.
func (p *renewalPlan) begin(at clock.Mono) { p.at, p.onlyTopUp = at, true }

// set plans a renewal, whether or not all nodes have the lock.
func (p *renewalPlan) set(at clock.Mono) { p.at, p.onlyTopUp = at, false }

// advance brings the next renewal forward to at, if that is earlier. A renewal in flight finishes
// first.
func (p *renewalPlan) advance(at clock.Mono) { p.at = min(p.at, at) }

// nextRenewal returns when to renew a lock that was confirmed at the given time: an interval later,
// less a random part, so that locks taken together spread out.
func (a *Acquisition) nextRenewal(confirmed clock.Mono) clock.Mono {
	if a.proof.Fixed {
		return clock.Never
	}
	interval := a.proof.renewalInterval(a.env)
	return confirmed.Add(interval - rand.N(interval/8+1))
}

// maxEarlyRenewals limits the renewals per second that a shortened interval may cause. This rate
// costs the server a tenth of a core. Without a limit, a pool with very many locks would overload a
// server that copes at the usual interval.
const maxEarlyRenewals = 20_000

// shortestInterval returns the time between a lock's renewals at which the pool reaches that limit.
func (e *Env) shortestInterval() time.Duration {
	return time.Duration(e.Held()) * time.Second / maxEarlyRenewals
}

// renewalInterval returns a third of the TTL, or as little as a tenth for a single node that may
// fail over.
//
// A single node keeps a lock through its failover only if the new master renews the lock while more
// than the failover time F is left of the last confirmation (mayBridge). So the older the
// confirmation, the less time the failover may take: with default settings, a third leaves 4.5 s
// and a tenth 11.5 s, and Sentinels need 6 to 8 s. This limit does not apply once only a minimum
// hold is left.
func (p *proof) renewalInterval(env *Env) time.Duration {
	if env.OnlyBridges && p.hold() == holdNotBegun && p.Validity-p.TTL/10 > env.Drift.Stretch(env.Failover) {
		return min(p.TTL/3, max(p.TTL/10, env.shortestInterval()))
	}
	return p.TTL / 3
}

// nextTry returns when to repeat a renewal that has just failed. The pauses shrink towards the end
// of the validity, or its grace, so that nodes which return just in time still save the lock. They
// shrink neither into the watchdog's slack, where they would be none, nor beyond maxEarlyRenewals.
func (a *Acquisition) nextTry() clock.Mono {
	now, ttl := a.env.Clock.Now(), a.proof.TTL
	soon := min(time.Second, ttl/10)
	if left := a.proof.validityLeft(now) - a.Grace; left > 0 {
		soon = min(soon, max(left/2, min(50*time.Millisecond, ttl/40), a.env.shortestInterval()))
	}
	return now.Mono.Add(soon/2 + rand.N(soon/2+1))
}

// Entry returns the lock's entry in the watchdog's agenda.
func (a *Acquisition) Entry() *agenda.Entry { return &a.entry }

// NextDue returns when the watchdog must next attend to the lock: the earliest of the next renewal,
// the timeout of a renewal in flight, the start of WithGrace, the deadline, and the end of the
// minimum hold if no handle is left.
func (a *Acquisition) NextDue() agenda.Due {
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	at := now.Mono.Add(min(a.keptFor(now), a.graceIn(now)))
	if a.handles == nil {
		at = min(at, now.Mono.Add(p.keep().left(now)))
	}
	if a.phase == held && p.awaitsUnlock() { // FinishHold reschedules the lock
		at = clock.Never
	}
	if a.mayForgetHold() || a.isOrphan() {
		at = now.Mono
	}
	if p.resized() != nil && !p.Fixed { // the renewal may have been planned before ExtendFor
		a.plan.advance(now.Mono.Add(p.renewalInterval(a.env)))
	}
	switch {
	case a.phase != held:
	case a.plan.round != nil:
		at = min(at, a.plan.round.answersDue)
	default:
		at = min(at, a.plan.at)
	}
	a.plan.serial++
	return agenda.Due{At: at, TTL: p.TTL, Serial: a.plan.serial}
}

// Attend begins a held lock's renewal if it is due within slack, or checks the renewal in flight
// for timeouts.
//
// The first check comes a node timeout after the acquire. If all nodes have the lock, nothing is
// sent until the first regular renewal. Otherwise the missing keys are set at once, so that the
// lock survives more node failures.
func (a *Acquisition) Attend(now clock.Instant, slack time.Duration) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.bid != nil && a.bid.isSpent(a.proof.grants) {
		a.bid = nil
	}
	switch p, due := &a.proof, a.plan.at; {
	case a.plan.round != nil: // one renewal at a time
		_, e := a.plan.round.expire()
		return e
	case due > now.Mono.Add(slack):
	case a.plan.onlyTopUp && p.holding(now, a.env.Voters.Votes) == a.env.N:
		a.plan.set(a.nextRenewal(p.confirmedAt.Mono))
	case p.Fixed: // never renewed: one round sets the missing keys, and its verdict does not matter
		a.plan.set(clock.Never)
		return Effects{Send: newTopUp(a, now)}
	default:
		r := newRenewal(a, p.TTL)
		r.Scheduled, r.answersDue, r.Lateness = true, now.Mono.Add(r.Timeout), max(0, now.Mono.Sub(due))
		a.plan.round = r
		a.plan.set(clock.Never)
		return Effects{Send: r}
	}
	return Effects{}
}

// planNext plans the renewal that follows r, a round from Attend: an interval after r's start if r
// succeeded, and otherwise soon. An earlier time that was planned meanwhile, as by RenewToBridge,
// stays.
func (a *Acquisition) planNext(r *Round, succeeded bool) {
	next := a.nextRenewal(r.start.Mono)
	if !succeeded {
		next = a.nextTry()
	}
	a.plan.round = nil
	a.plan.advance(next)
}

// PlanRetry has the watchdog repeat a renewal that has failed in a caller's goroutine.
func (a *Acquisition) PlanRetry() Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.planRetry()
	return Effects{Reschedule: true}
}

func (a *Acquisition) planRetry() { a.plan.set(a.nextTry()) }

// PlanAfterJump makes a renewal due now if a jump of our clock has left a held lock less than half
// its validity. It always reschedules, because the jump has moved the lock's other due times, too.
func (a *Acquisition) PlanAfterJump() Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p, now := &a.proof, a.env.Clock.Now(); a.phase == held && !p.Fixed && p.remaining(now) < p.Validity/2 {
		a.plan.advance(now.Mono)
	}
	return Effects{Reschedule: true}
}
