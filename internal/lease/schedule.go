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
	serial    uint32     // of the last result of NextDue, so that the agenda can ignore an older one that arrives later
	onlyTopUp bool       // the renewal is needed only if a node lacks the lock
}

// begin plans the first look at a new lock, for when every node has had time to answer.
func (p *renewalPlan) begin(at clock.Mono) { p.at, p.onlyTopUp = at, true }

// set plans a renewal, whether or not all nodes have the lock.
func (p *renewalPlan) set(at clock.Mono) { p.at, p.onlyTopUp = at, false }

// advance has the next renewal begin by the given time. One that is under way is finished first.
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

// maxEarlyRenewals is how many renewals a second a pool sends at most to keep confirmations young.
// They cost the server a tenth of a core. Without a limit, a pool with very many locks would
// overload a server that carries them at the usual interval.
const maxEarlyRenewals = 20_000

// renewalInterval returns a third of the TTL, or as little as a tenth where that helps.
//
// An only node keeps a lock through its failover only by bridging, which needs more than F of the
// last confirmation. So the confirmation's age comes off the time that the failover may take: with
// default settings, a third leaves 4.5 s and a tenth 11.5 s, and Sentinels need 6 to 8 s. A minimum
// hold that has begun needs no bridging.
func (p *proof) renewalInterval(env *Env) time.Duration {
	if env.OnlyBridges && p.hold() == holdNotBegun && p.Validity-p.TTL/10 > env.Drift.Stretch(env.Failover) {
		return min(p.TTL/3, max(p.TTL/10, time.Duration(env.Held())*time.Second/maxEarlyRenewals))
	}
	return p.TTL / 3
}

// nextTry returns when to repeat a renewal that has just failed.
func nextTry(t *Terms, now clock.Mono) clock.Mono {
	soon := min(time.Second, t.TTL/10)
	return now.Add(soon/2 + rand.N(soon/2+1))
}

// Entry returns the lock's entry in the watchdog's agenda.
func (a *Acquisition) Entry() *agenda.Entry { return &a.entry }

// NextDue returns when the watchdog has to attend to the lock. That is the earliest of its next renewal, the timeout of the one under way,
// its grace, its deadline, and the end of its minimum hold if nobody uses it.
func (a *Acquisition) NextDue() agenda.Due {
	a.mu.Lock()
	defer a.mu.Unlock()
	p, now := &a.proof, a.env.Clock.Now()
	at := now.Mono.Add(min(a.keptFor(now), a.graceIn(now)))
	if a.handles == nil {
		at = min(at, now.Mono.Add(p.keep().left(now)))
	}
	if a.phase == held && p.awaitsUnlock() { // FinishHold reschedules it
		at = clock.Never
	}
	if a.mayForgetHold() {
		at = now.Mono
	}
	if p.resized() != nil && !p.Fixed { // the renewal was planned under other terms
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

// Attend does what is due for a held lock, or will be within the slack.
//
// The first look comes a node timeout after the acquire. A lock that all nodes have is left alone until its first regular renewal. Any other
// is renewed at once, because a renewal sets missing keys, and so restores the lock's margin.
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
	case p.Fixed: // it is never renewed, and the verdict of its top-up does not matter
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

// planNext follows a renewal from Attend. The next renewal is due an interval after the start of a
// success, and soon after a failure. An earlier time that was planned meanwhile stays, as for a
// node that has to bridge.
func (a *Acquisition) planNext(r *Round, succeeded bool) {
	next := a.nextRenewal(r.start.Mono)
	if !succeeded {
		next = nextTry(a.proof.Terms, a.env.Clock.Mono())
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

func (a *Acquisition) planRetry() { a.plan.set(nextTry(a.proof.Terms, a.env.Clock.Mono())) }

// PlanAfterJump makes a renewal due now if a jump of our clock has left a held lock less than half its validity. The jump has moved all other
// times, too.
func (a *Acquisition) PlanAfterJump() Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p, now := &a.proof, a.env.Clock.Now(); a.phase == held && !p.Fixed && p.remaining(now) < p.Validity/2 {
		a.plan.advance(now.Mono)
	}
	return Effects{Reschedule: true}
}
