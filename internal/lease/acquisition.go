package lease

import (
	"sync"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Acquisition is one attempt to take a lock and, if that is won, the lock that comes of it: the life of one owner token in this process.
// A pool may hold a million, so what only some of them need is behind pointers.
type Acquisition struct {
	*Policy // set by Acquire, then read-only, like the others of this group
	Names
	Token string
	env   *Env

	entry agenda.Entry // guarded by the watchdog's agenda

	mu       sync.Mutex // guards the fields below, and the acquisition's rounds and handles
	phase    phase
	coverage coverage       // what has been reported about the nodes that lack the lock
	fence    uint64         // first the proposal, 0 for none; then what K nodes carry. Read-only once the lock is held
	epoch    protocol.Epoch // in which its first request left
	proof    proof          // what each node has confirmed, and so the deadline
	plan     renewalPlan    // when the watchdog renews it
	handles  *handleCore    // a linked list of those that keep the keys
	seenLoss *Loss          // what answers have shown, even if nobody waited for them
	trouble  *trouble       // nil until a renewal fails or the grace begins
	bid      *bid           // nil once a held lock needs it no longer
	outcome  *outcome       // nil until it drains or is dead
}

// phase is where an acquisition is in its life. It only moves forward.
type phase uint8

const (
	asking   phase = iota // its acquire has no result yet
	held                  // it is ours, and is renewed
	draining              // lost, but its work may still run: nothing is sent, and its keys stay
	dead                  // only releases are sent
)

// outcome is how a lock has ended, and how far its release has got.
type outcome struct {
	cause    error         // the first reason why it is not held; nil if it was never won
	silenced bool          // that reason is a loss by Silence
	released bool          // K nodes are known to be free of the token
	keysStay bool          // they expire with the minimum hold, so the release only concerns the queues
	unlocker *handleCore   // the handle whose Unlock began the release; nil if the lock ended in another way
	decided  chan struct{} // closed at the verdict of that release
}

// Fence returns the fencing token of a lock that was won.
func (a *Acquisition) Fence() uint64 { return a.fence }

// Terms returns the present terms, which are read-only.
func (a *Acquisition) Terms() *Terms {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.proof.Terms
}

// End makes the acquisition dead, whatever keeps it.
func (a *Acquisition) End(cause error) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.end(cause) {
		return Effects{}
	}
	return Effects{Release: true, Report: a.report(ReportReleased)}
}

// EndIfUnkept makes the acquisition dead, unless a handle or a minimum hold keeps it.
func (a *Acquisition) EndIfUnkept(cause error) (e Effects, kept bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.endIfUnkept(cause)
}

// endIfUnkept also ends a stored minimum hold that the pool may forget. The keys of that one stay.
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

// Retire ends all handles as Handle.Retire does.
func (a *Acquisition) Retire(cause error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for h := a.handles; h != nil; h = h.next {
		h.retire(cause)
	}
}

// Close ends all handles, for a pool that closes. Those under which work runs, and retired ones, keep the keys: to release them would let
// another client in while that work may still write. A round to send is the lock's last, after which its keys are left to expire.
func (a *Acquisition) Close(cause error) Effects {
	a.mu.Lock()
	defer a.mu.Unlock()
	for next := a.handles; next != nil; {
		h := next
		next = h.next
		if h.running > 0 || h.retired {
			h.retire(cause)
		} else {
			h.leave(cause)
		}
	}
	now := a.env.Clock.Now()
	wasHeld, works, early := a.phase == held, a.handles != nil, a.needsEarlyHold(now)
	a.beginHold(now)
	switch ended := !a.isKept(now) && a.end(cause); {
	case ended && wasHeld:
		return Effects{Release: true, Await: make(chan struct{})}
	case ended: // it was lost, and that has been reported
		return Effects{Release: true}
	case wasHeld && !works: // its minimum hold or its handoff outlives the pool
		return Effects{Send: newRenewal(a, a.proof.TTL).forCaller()}
	case early: // renew it first: if it is lost, EarlyHold must give it no long keys
		a.plan.set(now.Mono)
		return Effects{Reschedule: true}
	}
	return Effects{}
}

// isKept returns whether the keys must not be released yet.
func (a *Acquisition) isKept(now clock.Instant) bool {
	if a.phase == draining {
		return a.handles != nil && a.keptFor(now) > 0
	}
	return a.phase == held && (a.handles != nil || a.proof.keep().left(now) > 0 || a.proof.awaitsUnlock())
}

// keptFor returns for how long handles keep the keys at most, unless they are renewed. A long lease that silent nodes have ended keeps
// them until its end: its work may count on that, and they most likely still keep others out.
func (a *Acquisition) keptFor(now clock.Instant) time.Duration {
	if a.proof.LongLease > 0 && a.outcome != nil && a.outcome.silenced {
		return a.proof.lifetime().left(now)
	}
	return a.proof.remaining(now)
}

// end makes the lock dead, and ends its handles. It returns false if it was dead before. Otherwise its keys must be released.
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

// report returns r, unless the lock has no events or its end was reported before.
func (a *Acquisition) report(r Report) Report {
	if a.Mode == InTransit || a.proof.long.orZero().workLost {
		return ReportNothing
	}
	return r
}
