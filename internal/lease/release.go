package lease

import (
	"errors"

	"github.com/redlock/redlock/internal/protocol"
)

// ErrHoldAbandoned says that a lock has ended within a minimum hold that was never stored.
var ErrHoldAbandoned = errors.New("the minimum hold was never stored")

// Unlock ends the handle, and says that its work is over. Its effects are one of these:
//
//   - Release and Await: it was the last handle of a held lock.
//   - Send: it was, but the minimum hold is not over. The round stores the rest of that, and FinishHold takes its result.
//   - Await alone: this handle has begun a release before. A second one that overtook it would make the lock look lost.
//   - Neither: there are other handles, or the lock has ended in another way, so the caller has nothing to wait for. Only then can there be an
//     error, which is the handle's loss or ErrHoldAbandoned.
func (h *Handle) Unlock(cause error) (Effects, error) {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	switch left := h.leave(cause); {
	case a.MinHold > 0 && a.beginHold(a.env.Clock.Now()):
		r := newHoldRound(a)
		if left {
			r.endsWork, a.proof.long.unlocking = true, true
		}
		return Effects{Send: r.forCaller()}, nil
	case left && a.phase == held && a.handles == nil:
		a.end(cause)
		a.outcome.unlocker, a.outcome.decided = h.handleCore, make(chan struct{})
		return Effects{Release: true, Await: a.outcome.decided}, nil
	case a.phase == dead && a.outcome.unlocker == h.handleCore:
		return Effects{Await: a.outcome.decided}, nil
	}
	err := h.loss.Err()
	if err == nil && a.hasAbandonedHold() {
		err = ErrHoldAbandoned
	}
	return a.afterUnlock(cause), err
}

// FinishHold ends an Unlock within the minimum hold, and returns the handle's loss. Only the call that ended the work can find one: the
// round of a later call says nothing about the work. If the hold is not stored, the watchdog tries again soon.
func (h *Handle) FinishHold(r *Round, isStored bool, cause error) (e Effects, lost error) {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	if !isStored {
		a.planRetry()
	}
	if r.endsWork && a.seenLoss != nil {
		h.loss = a.seenLoss
	}
	r.endsWork = false
	return a.afterUnlock(cause), h.loss.Err()
}

// afterUnlock ends an acquisition that nothing keeps any more. Otherwise the watchdog has to end it later, and must learn when.
func (a *Acquisition) afterUnlock(cause error) Effects {
	e, kept := a.endIfUnkept(cause)
	e.Reschedule = kept
	return e
}

// IsReleased returns whether K nodes are known to be free of the token.
func (h *Handle) IsReleased() bool {
	h.acquisition.mu.Lock()
	defer h.acquisition.mu.Unlock()
	return h.acquisition.outcome != nil && h.acquisition.outcome.released
}

// Release makes the round that releases a dead acquisition on every node that may ever have had its keys. Only the first release changes
// the queues of waiters.
//
// The other nodes are not asked: a slow node drops the unsent acquires of locks that have ended, and their releases would pile up in its
// queue. They count as free, like those that confirm the release, and K free nodes win it. But a node whose server has moved since the
// acquire is always asked, because that server may have got the keys under another node's name.
func (a *Acquisition) Release() (*Round, QueueUpdate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.bid == nil { // see bid.isSpent
		a.bid = &bid{Ticket: Ticket{served: true}}
	}
	update, kind := a.bid.queueUpdate(a.Mode, a.Keys()), releasing
	if a.bid.served && a.outcome.unlocker != nil {
		kind = unlocking
	}
	a.bid.Ticket = Ticket{}

	r := newRound(kind, a, a.proof.longestExpiry(a.Policy, a.env.Drift))
	r.epoch = a.env.Servers.Epoch()
	for i, g := range a.proof.grants {
		if g.mayHold() && !a.outcome.keysStay {
			continue
		}
		votes := kind == unlocking && a.env.Voters.Votes(i) // first, or it might be the vote of a server that has just moved here
		if a.outcome.keysStay || !a.env.Servers.HasMoved(i, a.epoch) {
			r.skip(i)
			r.tally.add(protocol.Granted)
			if votes { // it has never had the token, which counts towards a loss
				r.tally.lacking++
			}
		}
	}
	r.conclude()
	return r, update
}

// Epochs returns in which epoch the lock of a release was first asked for, and in which the release has chosen its nodes. Neither changes.
func (r *Round) Epochs() (acquired, released protocol.Epoch) { return r.Acquisition.epoch, r.epoch }

// ReleaseResult is what has come of a release.
type ReleaseResult struct {
	Free    int      // nodes that are known to be free of the token
	Lost    error    // not nil: the answers show that the lock was lost before Unlock
	Failure *Failure // not nil: too few nodes are free
}

// FinishRelease returns the result of a release that is decided.
func (r *Round) FinishRelease() ReleaseResult {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	result := ReleaseResult{Free: r.tally.granted}
	switch o := r.Acquisition.outcome; {
	case r.kind == unlocking && o.unlocker.loss != nil:
		result.Lost = o.unlocker.loss.Err()
	case !o.released:
		result.Failure = newFailure(r)
	}
	return result
}
