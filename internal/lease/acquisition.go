package lease

import (
	"sync"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Acquisition is one attempt to take a lock and, if the attempt succeeds, the resulting lock: the
// life of one owner token in this process. A pool may hold a million acquisitions, so rarely needed
// state is behind pointers.
type Acquisition struct {
	*Policy // this group is set by Acquire, then read-only
	Names
	Token string
	env   *Env

	entry agenda.Entry // guarded by the watchdog's agenda

	mu       sync.Mutex // guards the fields below, and the acquisition's rounds and handles
	phase    phase
	orphaned bool           // the lock is a follower, and its predecessor was lost
	coverage coverage       // what has been reported about the nodes that lack the lock
	fence    uint64         // fencing token: a proposal or 0 until SettleFence; read-only once held
	epoch    protocol.Epoch // when the first request left
	proof    proof          // what each node has confirmed, and so the deadline
	plan     renewalPlan    // when the watchdog renews the lock
	handles  *handleCore    // linked list of the handles that keep the keys
	seenLoss *Loss          // a loss that answers have shown, even if nobody waited for them
	trouble  *trouble       // nil until a renewal fails or the grace begins
	bid      *bid           // nil once spent, see bid.isSpent
	outcome  *outcome       // nil until the phase is draining or dead
}

// phase is where an acquisition is in its life. It only moves forward.
type phase uint8

const (
	asking   phase = iota // the acquire has no result yet
	held                  // the lock is ours, and is renewed
	draining              // lost, but work may still run: nothing is sent, and the keys stay
	dead                  // only releases are sent
)

// outcome is how a lock has ended, and how far its release has got.
type outcome struct {
	cause    error         // why the lock first ended; nil if it was never won
	silenced bool          // cause is a loss by Silence
	released bool          // K nodes are known to be free of the token
	keysStay bool          // the keys expire with the hold: the release only updates the queues
	unlocker *handleCore   // the handle whose Unlock began the release, if any
	decided  chan struct{} // closed when that release is decided
}

// Fence returns the fencing token of a lock that was won.
func (a *Acquisition) Fence() uint64 { return a.fence }

// Terms returns the present terms, which are read-only.
func (a *Acquisition) Terms() *Terms {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.proof.Terms
}

// End makes the acquisition dead and asks for the release of its keys, even if a handle or a
// minimum hold still needs them.
func (a *Acquisition) End(cause error) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.end(cause) {
		return Effects{}
	}
	return Effects{Release: true, Report: a.report(ReportReleased)}
}

// EndIfUnkept makes the acquisition dead, unless its keys must stay for now, see isKept.
func (a *Acquisition) EndIfUnkept(cause error) (e Effects, kept bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.endIfUnkept(cause)
}

// endIfUnkept makes the acquisition dead, unless its keys must stay for now (isKept). It also ends
// a lock whose minimum hold needs no more renewals (mayForgetHold), but leaves those keys to
// expire.
func (a *Acquisition) endIfUnkept(cause error) (e Effects, kept bool) {
	forget := a.mayForgetHold()
	if !forget && a.isKept(a.env.Clock.Now()) {
		return e, true
	}
	if a.phase == held {
		e.Report = a.report(ReportReleased)
	}
	e.Release = a.end(cause)
	a.outcome.keysStay = a.outcome.keysStay || forget
	return e, false
}

// Close ends all handles when the pool closes. The keys stay until the handles are unlocked: a
// release would let another client in while the work may still write. Only a lock that is past its
// deadline, and under which no function runs, is released. If Close returns a round to send, the
// keys are left to expire after that round.
func (a *Acquisition) Close(cause error) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.env.Clock.Now()
	for next := a.handles; next != nil; {
		h := next
		next = h.next
		if a.proof.remaining(now) > 0 || h.running > 0 || h.retired {
			h.retire(cause)
		} else {
			h.leave(cause)
		}
	}
	wasHeld, works, early := a.phase == held, a.handles != nil, a.needsEarlyHold(now)
	a.beginHold(now)
	switch ended := !a.isKept(now) && a.end(cause); {
	case ended && wasHeld:
		return Effects{Release: true, Await: make(chan struct{})}
	case ended: // the lock was lost, which has been reported
		return Effects{Release: true}
	case wasHeld && !works: // a minimum hold or a handoff outlives the pool
		return Effects{Send: newRenewal(a, a.proof.TTL).forCaller()}
	case early: // renew first: EarlyHold must not lengthen the keys of a lost lock
		a.plan.set(now.Mono)
		return Effects{Reschedule: true}
	}
	return Effects{}
}

// isKept returns whether the keys must not be released yet. A held lock needs them for a handle, a
// minimum hold or a handoff. A lost (draining) lock needs them for a limited time, so that its
// handles' callers can stop.
func (a *Acquisition) isKept(now clock.Instant) bool {
	if a.phase == draining {
		return a.handles != nil && a.keptFor(now) > 0
	}
	return a.phase == held && (a.handles != nil || a.proof.keep().left(now) > 0 || a.proof.awaitsUnlock())
}

// keptFor returns how long open handles can delay the release without another renewal: normally
// until the deadline. A long lease that was lost for lack of answers keeps its keys until the lease
// ends: the caller may rely on that, and the keys most likely still keep others out.
func (a *Acquisition) keptFor(now clock.Instant) time.Duration {
	if a.proof.LongLease > 0 && a.outcome != nil && a.outcome.silenced {
		return a.proof.lifetime().left(now)
	}
	return a.proof.remaining(now)
}

// end makes the acquisition dead, and ends its handles. It returns true if the keys must now be
// released, and false if the acquisition was dead already.
func (a *Acquisition) end(cause error) bool {
	if a.phase == dead {
		return false
	}
	a.enter(dead, cause)
	for a.handles != nil {
		a.handles.leave(cause)
	}
	return true
}

// enter moves the lock on to draining or dead.
func (a *Acquisition) enter(p phase, cause error) {
	if a.phase == held {
		a.env.held.Add(-1)
	}
	a.phase = p
	if a.outcome == nil {
		a.outcome = &outcome{cause: cause}
	}
}

// report returns r, or ReportNothing if the observer must not hear of this end: a lock between
// Handoff and Adopt has no events, and after loseWork the end has been reported already.
func (a *Acquisition) report(r Report) Report {
	if a.Mode == InTransit || a.proof.long.orZero().workLost {
		return ReportNothing
	}
	return r
}
