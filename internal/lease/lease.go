package lease

import (
	"sync"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Lease is the life of one owner token in this process. A pool may hold a million, so what only some need is behind pointers.
type Lease struct {
	*Policy // set by Acquire, then read-only, like the others of this group
	Names
	Token string
	env   *Env

	entry agenda.Entry // guarded by the watchdog's agenda

	mu       sync.Mutex // guards the fields below, and the lease's rounds and handles
	phase    phase
	coverage coverage
	fence    uint64         // first the proposal, 0 for none; then what K nodes carry. Read-only once the lease is held
	epoch    protocol.Epoch // in which its first request left
	proof    proof
	plan     renewalPlan
	users    *user    // the list of its handles
	seenLoss *Loss    // what answers have shown, even if nobody waited for them
	trouble  *trouble // nil until a renewal fails or the grace begins
	bid      *bid     // nil once a held lease needs it no longer
	outcome  *outcome // nil until it drains or is dead
}

type phase uint8

const (
	asking phase = iota
	held
	draining // lost, but its work may still run: nothing is sent, and its keys stay
	dead     // only releases are sent
)

// outcome is how a lease has ended, and how far its release has got.
type outcome struct {
	cause    error         // the first reason why it is not held; nil if it was never won
	silenced bool          // that reason is a loss by Silence
	released bool          // K nodes are known to be free of the token
	keysStay bool          // they expire with the minimum hold, so the release only concerns the queues
	unlocker *user         // the handle whose Unlock began the release; nil if the lease ended in another way
	decided  chan struct{} // see Unlocking.Decided
}

// Ending is what the caller has to do because a lease, or the work under it, has ended.
type Ending struct {
	Release bool          // the lease is dead: call Release
	Hold    time.Duration // if positive, its minimum hold goes on for so long: call NextDue
	Report  Report
	Err     error // ReportLost: why
}

// Report is the event that tells how a lock has ended. Each lock that had a handle gets exactly one.
type Report uint8

const (
	ReportNothing Report = iota
	ReportReleased
	ReportLost
)

// Fence returns the fencing token of a lease that was won.
func (l *Lease) Fence() uint64 { return l.fence }

// Terms returns the present terms, which are read-only.
func (l *Lease) Terms() *Terms {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.proof.Terms
}

// End makes the lease dead, whatever keeps it.
func (l *Lease) End(cause error) Ending {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.end(cause) {
		return Ending{}
	}
	return Ending{Release: true, Report: l.report(ReportReleased)}
}

// EndIfUnkept makes the lease dead, unless a handle or a minimum hold keeps it. Of a hold that the pool may forget, the keys stay.
func (l *Lease) EndIfUnkept(cause error) (e Ending, kept bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	forget := l.mayForgetHold()
	if !forget && l.isKept(l.env.Clock.Now()) {
		return e, true
	}
	if l.phase == held {
		e.Report = l.report(ReportReleased)
	}
	e.Release = l.end(cause)
	l.outcome.keysStay = l.outcome.keysStay || forget
	return e, false
}

// Closing is what a pool that closes has to do with a lease.
type Closing uint8

const (
	LeaveAlone    Closing = iota // it is dead already, or work still runs under it
	ReleaseHeld                  // release it, and report that
	ReleaseLost                  // release what is left of it
	RenewAndLeave                // its minimum hold or its handoff outlives the pool
	Reschedule                   // work runs under it, and a renewal is due now: if it is lost, EarlyHold must give it no long keys
)

// Retire ends all handles as Handle.Retire does.
func (l *Lease) Retire(cause error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u := l.users; u != nil; u = u.next {
		u.retire(cause)
	}
}

// Close ends all handles. Those under which work runs, and retired ones, keep the keys.
func (l *Lease) Close(cause error) Closing {
	l.mu.Lock()
	defer l.mu.Unlock()
	for next := l.users; next != nil; {
		u := next
		next = u.next
		if u.running > 0 || u.retired {
			u.retire(cause)
		} else {
			u.leave(cause)
		}
	}
	now := l.env.Clock.Now()
	wasHeld, works, early := l.phase == held, l.users != nil, l.needsEarlyHold(now)
	l.beginHold(now)
	switch ended := !l.isKept(now) && l.end(cause); {
	case ended && wasHeld:
		return ReleaseHeld
	case ended:
		return ReleaseLost
	case wasHeld && !works:
		return RenewAndLeave
	case early:
		l.plan.set(now.Mono)
		return Reschedule
	}
	return LeaveAlone
}

// isKept returns whether the keys must not be released yet.
func (l *Lease) isKept(now clock.Instant) bool {
	if l.phase == draining {
		return l.users != nil && l.keptFor(now) > 0
	}
	return l.phase == held && (l.users != nil || l.proof.keep().left(now) > 0 || l.proof.awaitsUnlock())
}

// keptFor returns for how long handles keep the keys at most, unless they are renewed. A long lease that silent nodes have ended keeps
// them for its whole term: its work may count on that, and they most likely still keep others out.
func (l *Lease) keptFor(now clock.Instant) time.Duration {
	if l.proof.LongLease > 0 && l.outcome != nil && l.outcome.silenced {
		return l.proof.term().left(now)
	}
	return l.proof.remaining(now)
}

// end makes the lease dead, and ends its handles. It returns false if it was dead before. Otherwise its keys must be released.
func (l *Lease) end(cause error) bool {
	if l.phase == dead {
		return false
	}
	l.enter(dead, cause)
	for l.users != nil {
		l.users.leave(cause)
	}
	return true
}

// enter moves the lease on to draining or dead.
func (l *Lease) enter(p phase, cause error) {
	if l.phase == held {
		l.env.held.Add(-1)
	}
	l.phase = p
	if l.outcome == nil {
		l.outcome = &outcome{cause: cause}
	}
}

// report returns r, unless the lease has no events or its end was reported before.
func (l *Lease) report(r Report) Report {
	if l.Kind == InTransit || l.proof.long.orZero().workLost {
		return ReportNothing
	}
	return r
}
