package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// Unlocking is what the caller of Unlock has to do.
type Unlocking struct {
	Step    UnlockStep
	Hold    *Round        // StoreHold
	Decided chan struct{} // ReleaseKeys: close it at the verdict of the release. AwaitFirst: wait for that

	// For LeaveKeys.
	Lost          error // the lock was lost before the handle was unlocked
	HoldAbandoned bool  // the lease has ended within a minimum hold that was never stored
}

// UnlockStep is what becomes of the keys.
type UnlockStep uint8

const (
	ReleaseKeys UnlockStep = iota // it was the last handle of a held lease: call Release
	StoreHold                     // the minimum hold is not over: send its round, and then call FinishHold
	AwaitFirst                    // this handle has begun a release before; a second one that overtook it would make the lock look lost
	LeaveKeys                     // there are other handles, or the lease has ended in another way: call EndIfUnkept
)

// Unlock ends the handle, and says that its work is over.
func (h *Handle) Unlock(cause error) Unlocking {
	l := h.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	switch left := h.leave(cause); {
	case l.MinHold > 0 && l.beginHold(l.env.Clock.Now()):
		r := newHoldRound(l)
		if left {
			r.endsWork, l.proof.long.unlocking = true, true
		}
		return Unlocking{Step: StoreHold, Hold: r}
	case left && l.phase == held && l.users == nil:
		l.end(cause)
		l.outcome.unlocker, l.outcome.decided = h.user, make(chan struct{})
		return Unlocking{Step: ReleaseKeys, Decided: l.outcome.decided}
	case l.phase == dead && l.outcome.unlocker == h.user:
		return Unlocking{Step: AwaitFirst, Decided: l.outcome.decided}
	}
	abandoned := l.proof.hold() == holdUnconfirmed && !l.Once && l.proof.term().left(l.env.Clock.Now()) > 0
	return Unlocking{Step: LeaveKeys, Lost: h.loss.Err(), HoldAbandoned: abandoned}
}

// FinishHold ends an Unlock within the minimum hold, and returns the handle's loss. Only the call that ended the work can find one: the
// round of a later call says nothing about the work.
func (h *Handle) FinishHold(r *Round) (lost error) {
	l := h.lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.endsWork && l.seenLoss != nil {
		h.loss = l.seenLoss
	}
	r.endsWork = false
	return h.loss.Err()
}

// IsReleased returns whether K nodes are known to be free of the token.
func (h *Handle) IsReleased() bool {
	h.lease.mu.Lock()
	defer h.lease.mu.Unlock()
	return h.lease.outcome != nil && h.lease.outcome.released
}

// Release makes the round that releases a dead lease on every node that may ever have had its keys. The others count as free, like those
// that confirm the release, and K free nodes win it. Only the first plan changes the queues of waiters.
func (l *Lease) Release() (*Round, ReleasePlan) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bid == nil { // see bid.isSpent
		l.bid = &bid{Ticket: Ticket{served: true}}
	}
	plan, kind := l.bid.plan(l.Kind, len(l.Keys())), releasing
	if l.bid.served && l.outcome.unlocker != nil {
		kind = unlocking
	}
	l.bid.Ticket = Ticket{}

	r := newRound(kind, l, l.proof.longestExpiry(l.Policy, l.env.Drift))
	r.epoch = l.env.Servers.Epoch()
	for i, g := range l.proof.grants {
		if g.mayHold() && !l.outcome.keysStay {
			continue
		}
		votes := kind == unlocking && l.env.Voters.Votes(i) // first, or it might be the vote of a server that has just moved here
		if l.outcome.keysStay || !l.env.Servers.HasMoved(i, l.epoch) {
			r.skip(i)
			r.tally.add(protocol.Granted)
			if votes { // it has never had the token, which counts towards a loss
				r.tally.lacking++
			}
		}
	}
	r.conclude()
	return r, plan
}

// Epochs returns in which epoch the lease of a release was first asked for, and in which the release has chosen its nodes. Neither changes.
func (r *Round) Epochs() (acquired, released protocol.Epoch) { return r.Lease.epoch, r.epoch }

// Released is what has come of a release.
type Released struct {
	Free    int      // nodes that are known to be free of the token
	Lost    error    // not nil: the answers show that the lock was lost before Unlock
	Failure *Failure // not nil: too few nodes are free
}

// FinishRelease returns the result of a release that is decided.
func (r *Round) FinishRelease() Released {
	r.Lease.mu.Lock()
	defer r.Lease.mu.Unlock()
	result := Released{Free: r.tally.granted}
	switch o := r.Lease.outcome; {
	case r.kind == unlocking && o.unlocker.loss != nil:
		result.Lost = o.unlocker.loss.Err()
	case !o.released:
		result.Failure = newFailure(r)
	}
	return result
}
