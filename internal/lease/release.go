package lease

import (
	"errors"

	"github.com/redlock/redlock/internal/protocol"
)

// ErrHoldAbandoned says that a lock has ended within a minimum hold whose expiry no majority has
// set.
var ErrHoldAbandoned = errors.New("the minimum hold was never stored")

// Unlock ends the handle when its caller is done with the lock. The effects are one of these:
//
//   - Release and Await: h was the last handle of a held lock.
//   - Send: h was the last handle, but the minimum hold is not over. The round sets the keys to
//     expire with the hold, and FinishHold takes its result.
//   - Await alone: h has already begun a release. A second release that overtook the first would
//     make the lock look lost.
//   - Neither Await nor Send: other handles remain, or the lock has ended in another way. Only then
//     can Unlock return an error: the handle's loss, or ErrHoldAbandoned.
func (h *Handle) Unlock(cause error) (Effects, error) {
	a := h.acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	switch left := h.leave(cause); {
	case a.proof.keep().isSet() && a.beginHold(a.env.Clock.Now()):
		r := newHoldRound(a)
		if left {
			r.endsWork, a.proof.long.unlocking = true, true
			a.proof.long.workConfirmedAt = a.proof.confirmedAt.Mono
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

// FinishHold completes an Unlock within the minimum hold, and returns an error if the lock was lost
// before that Unlock. Only the first Unlock can find this out: the round of a repeated call comes
// too late to tell. isStored says that the keys now expire with the hold; if not, the watchdog
// retries soon.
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

// afterUnlock ends the acquisition unless its keys must stay (isKept). Otherwise it reschedules the
// watchdog, which must end the acquisition later.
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

// Release makes the round that releases a dead acquisition on every node that may ever have had its
// keys. Only the first release changes the queues of waiters.
//
// The other nodes are skipped: a slow node drops the unsent acquires of ended locks, and their
// releases would pile up in its queue. Skipped nodes count as free, like nodes that confirm the
// release, and K free nodes win the round. But a node whose server has moved since the acquire is
// asked, because the server may have got the keys under another node's name. If the keys are to
// expire with a minimum hold (keysStay), all nodes are skipped.
//
// If the round's Next is set, it passes keys to a follower, and the sender must not replace it.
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
		// Read the vote before HasMoved, or it might belong to a server that has just moved here.
		votes := kind == unlocking && a.env.Voters.Votes(i)
		if a.outcome.keysStay || !a.env.Servers.HasMoved(i, a.epoch) {
			r.skip(i)
			r.tally.add(protocol.Granted)
			if votes { // the node never had the token, which counts towards a loss
				r.tally.lacking++
			}
		}
	}
	update.Gate = a.passKeys(r)
	r.conclude()
	return r, update
}

// Epochs returns the epochs in which the acquire began, and in which the release r chose its nodes,
// so that the release can follow a server that has moved to another node. Neither changes.
func (r *Round) Epochs() (acquired, released protocol.Epoch) { return r.Acquisition.epoch, r.epoch }

// ReleaseResult is the result of a release.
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
