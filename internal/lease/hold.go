package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Keys may outlast a lock's validity: the restart guard bounds how long a lock is trusted without a
// confirmation, not how long its keys stay. Three features rely on this, and
// integration/model/outlive.go checks the rules:
//
//	                        expiry of the keys             deadline
//	any acquire             TTL                            by the TTL
//	lease above the guard   max(TTL, rest of the lease)    by the TTL, and the end of the lease at the latest
//	WithOnce                max(TTL, rest of the hold)     by the TTL
//	hold after Unlock       rest of the hold               none: no work relies on it, so silent nodes do not end it
//
// The acquire itself always uses the TTL. Otherwise a failed acquire would leave long-lived keys on
// the nodes that miss its release.

// longKeys is the state of these features, of a lock in transit, of ExtendFor, and of interrupted
// work. Other locks have none.
type longKeys struct {
	lifetime  Span // of a long lease that is held, or of a minimum hold that has begun
	keep      Span // the minimum hold or handoff limit: the lock stays held even without handles
	hold      holdState
	workLost  bool  // the hold began with a loss, see loseWork
	unlocking bool  // the hold began with an Unlock whose round has no verdict yet
	stopping  int32 // functions that must stop in good order to call the hold off, see keepPastMaxHold

	lockDelay       time.Duration // the length of keep, if interrupted work has set it
	workConfirmedAt clock.Mono    // proof.confirmedAt at the Unlock that began the hold

	resizing *resizing // nil before ExtendFor
}

// holdState is the progress of the rest of a minimum hold. The hold "begins" when the last handle
// leaves.
type holdState uint8

const (
	holdNotBegun holdState = iota
	holdUnconfirmed
	holdStored // a majority has set the expiry, so the hold outlives this process
)

func newLongKeys(r *Spec) *longKeys {
	if r.LongLease == 0 && r.MinHold == 0 && r.Mode != InTransit {
		return nil
	}
	return &longKeys{keep: r.Limit}
}

var noLongKeys longKeys

// orZero returns k, or a read-only zero value if k is nil.
func (k *longKeys) orZero() *longKeys { return cmp.Or(k, &noLongKeys) }

// lifetime, keep and hold return the fields of longKeys, or zero for a lock that has none.
func (p *proof) lifetime() Span  { return p.long.orZero().lifetime }
func (p *proof) keep() Span      { return p.long.orZero().keep }
func (p *proof) hold() holdState { return p.long.orZero().hold }

// awaitsUnlock returns whether an Unlock within the minimum hold still waits for the nodes, to
// learn if the lock lasted until the call. The hold must not end before then, or Unlock's request
// could be dropped.
func (p *proof) awaitsUnlock() bool { return p.long.orZero().unlocking }

// longestExpiry returns how long a node may keep the keys if it misses their release. The transport
// must retry the release for that long, or a node that comes back would keep a dead lock for the
// whole lease or hold.
func (p *proof) longestExpiry(policy *Policy, d clock.Drift) time.Duration {
	if s := p.resized(); s != nil {
		return s.longest + d.Allowance(s.longest)
	}
	if !p.lifetime().isSet() && !policy.Once {
		return p.TTL
	}
	most := max(p.TTL, p.LongLease, policy.MinHold)
	return most + d.Allowance(most)
}

// ShortestHold is the least minimum hold. It is above a day in milliseconds that was mistaken for
// nanoseconds.
const ShortestHold = 100 * time.Millisecond

// MostCredit returns how much of a minimum hold may have passed before the grant. The rest must
// keep out the hosts that have waited alongside, for example through a restart of the nodes.
func MostCredit(hold time.Duration) time.Duration { return hold / 10 }

// holdFrom returns how long the minimum hold lasts from now, when the lock has just been granted. A
// job's hold counts from its call, up to MostCredit. A call that has queued for longer is on no
// schedule, and gets the whole hold, as do leaders, readers and adopted locks.
func (a *Acquisition) holdFrom(now clock.Instant) time.Duration {
	sinceCall, least := a.proof.keep(), a.MinHold-MostCredit(a.MinHold)
	if rest := sinceCall.left(now); sinceCall.isSet() && (rest >= least || !a.AwaitsHolder) {
		return max(rest, least)
	}
	return a.MinHold
}

// StoreOnce makes the round that completes an acquire with WithOnce. It gives the keys the expiry
// of the whole minimum hold before the job begins, so that the hold survives a crash.
func (a *Acquisition) StoreOnce() *Round {
	a.mu.Lock()
	defer a.mu.Unlock()
	return newRound(storingOnce, a, max(a.proof.TTL, a.holdFrom(a.env.Clock.Now())))
}

// EarlyHold makes a renewal that extends the keys to the end of the minimum hold. Unlock normally
// does this, but cannot once the pool is closed. It returns nil if no renewal is needed.
func (a *Acquisition) EarlyHold() *Round {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.env.Clock.Now(); a.needsEarlyHold(now) {
		return newRenewal(a, max(a.proof.TTL, a.proof.keep().left(now)))
	}
	return nil
}

// needsEarlyHold returns whether a lock is still in use, and its keys may expire within its minimum
// hold unless EarlyHold extends them.
func (a *Acquisition) needsEarlyHold(now clock.Instant) bool {
	valid := a.proof.remaining(now)
	return a.phase == held && a.handles != nil && !a.proof.Fixed && 0 < valid && valid < a.proof.keep().left(now)
}

// beginHold makes the end of the minimum hold the end of the lock, if no handle is left and the
// hold is not over. It returns whether a majority has yet to set that expiry.
func (a *Acquisition) beginHold(now clock.Instant) bool {
	p := &a.proof
	if a.phase != held || a.handles != nil || a.Mode == InTransit || p.keep().left(now) <= 0 {
		return false
	}
	if p.hold() == holdNotBegun {
		p.long.hold, p.long.lifetime = holdUnconfirmed, p.long.keep
	}
	return p.hold() == holdUnconfirmed
}

// mayForgetHold returns whether the pool can stop renewing a lock of which only the minimum hold is
// left: the keys already expire with the hold, and the pool's only node could not restore them. A
// hold that may end before the waiters' next poll is kept, so that its release wakes them.
func (a *Acquisition) mayForgetHold() bool {
	return a.env.ForgetsHolds && a.phase == held && a.proof.hold() == holdStored && !a.proof.awaitsUnlock() &&
		a.proof.long.stopping == 0 && a.proof.keep().left(a.env.Clock.Now()) >= protocol.PollEvery
}

// hasAbandonedHold returns whether the keys may expire before the end of a minimum hold that has
// begun, because no majority has set that expiry. With WithOnce, that expiry was set before the job
// began.
func (a *Acquisition) hasAbandonedHold() bool {
	return a.proof.hold() == holdUnconfirmed && !a.Once && a.proof.lifetime().left(a.env.Clock.Now()) > 0
}

// newHoldRound makes a round that sets the keys to expire at the end of the minimum hold.
func newHoldRound(a *Acquisition) *Round {
	r := newRound(renewing, a, max(time.Millisecond, a.proof.lifetime().left(a.env.Clock.Now())))
	r.Op = protocol.Hold
	return r
}

// HoldFailure returns why a finished renewal, which may be from EarlyHold, has not set the keys to
// expire at the end of the minimum hold; nil if that expiry is set or the hold is over.
func (r *Round) HoldFailure() *Failure {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	switch isEarly := r.Op != protocol.Hold; {
	case a.Once, a.proof.hold() == holdStored, isEarly && r.verdict == Won, !isEarly && a.proof.lifetime().left(a.env.Clock.Now()) <= 0:
		return nil
	}
	return newFailure(r)
}

// MayWinNext returns whether repeating a failed renewal may succeed: the round was not refused, and
// some nodes lacked the keys. A node on which the renewal has set the keys again counts from the
// next round.
func (r *Round) MayWinNext() bool {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return r.verdict == Unknown && r.tally.denied > 0
}

// isSuperseded returns whether the round is a renewal from before the last handle left and the
// minimum hold began. Sending it would give the keys a TTL instead of the rest of the hold.
func (r *Round) isSuperseded() bool {
	return r.Acquisition.proof.hold() != holdNotBegun && r.Op != protocol.Hold
}
