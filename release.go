package redlock

import (
	"cmp"
	"context"
	"errors"

	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
)

// Unlock releases the lock. It returns nil once a quorum of nodes is free of it. If nodes are silent, it waits for a few node timeouts, and
// for longer only after thousands of other calls of this process. It works even if ctx has ended. If the lock has other handles (see
// WithNested and RLock), Unlock ends only this handle and returns nil at once. If its WithMinHold is not over, Unlock stores the rest of
// the hold on the nodes in place of the release, with the same results.
//
// Unlock says that the work is over, also if a function of Do still runs. Call it after a loss, too: a lost lock keeps the keys that it
// still has until Unlock or its deadline, so that the work can stop before others begin.
//
// ErrNotReleased means: the lock was held until this call, but too few nodes have confirmed the release; it goes on in the background.
// ErrLost means: the lock was lost before this call. The answers to the release may be the first to show that, and then only Unlock tells:
// Err stays ErrUnlocked. A second Unlock returns the same, but asks again after ErrNotReleased. If a minimum hold can no longer be
// stored, ErrNotReleased stays until the hold would have ended.
func (l *Lock) Unlock(context.Context) error {
	if l.isZero() {
		return nil
	}
	q, a := l.q, l.acq
	q.inUse.add()
	defer q.inUse.done()
	q.checkDeadline(a)
	q.unlocking.RLock()
	a.mu.Lock()
	left := a.leave(l.user, ErrUnlocked)
	if a.minHold > 0 && a.beginHold(q.clock.Now()) {
		r := q.newHoldRound(a)
		if left {
			a.tenure.firstHold = r
		}
		a.mu.Unlock()
		q.unlocking.RUnlock()
		return l.storeHold(r)
	}
	if left && a.phase == held && a.users == nil {
		a.end(ErrUnlocked)
		a.outcome.release.by, a.outcome.release.decided = l.user, make(chan struct{})
		ev := q.newEvent(evReleased, a)
		ev.Context = l.ctx
		a.mu.Unlock()
		r := q.startRelease(a, a.outcome.release.decided)
		q.unlocking.RUnlock()
		return q.finishRelease(r, ev, nil)
	}
	again, result := a.phase == dead && a.outcome.release.by == l.user, cmp.Or(l.loss, a.abandonedHold(q.clock.Now()))
	a.mu.Unlock()
	q.unlocking.RUnlock()
	if again {
		return l.unlockAgain()
	}
	if !q.releaseUnkept(a) {
		q.watchdog.schedule(a) // it has to release the lock later
	}
	return result
}

// unlockAgain is a further Unlock of the handle that released the lock. It waits for the first release: if it overtook that, the lock would
// look lost.
func (l *Lock) unlockAgain() error {
	q, a := l.q, l.acq
	<-a.outcome.release.decided
	a.mu.Lock()
	loss, released := l.loss, a.outcome.release.confirmed
	a.mu.Unlock()
	if loss != nil || released {
		return loss
	}
	return q.awaitRelease(q.startRelease(a, make(chan struct{})), nil)
}

// releaseState is how far the release of a dead acquisition has got.
type releaseState struct {
	by        *user         // the handle whose Unlock began it; nil if the acquisition ended in another way
	decided   chan struct{} // closed at the verdict of that Unlock's round
	confirmed bool          // K nodes are known to be free of the token
}

// startRelease releases a dead acquisition on every node that may ever have had its keys. The others count as free, like those that confirm
// the release. done is closed once K nodes are free, or no longer can be. The releases also update the queues of waiting calls.
func (q *quorum) startRelease(a *acquisition, done chan struct{}) *round {
	// 1. Make the round.
	a.mu.Lock()
	end := a.useTicket()
	kind := releasing
	if end.served && a.outcome.release.by != nil {
		kind = unlocking
	}
	r := q.newRound(kind, a, a.longestExpiry(q.voters.Drift))
	r.done, r.epoch = done, q.arrears().Epoch()
	q.lastUse.Store(q.clock.Mono())

	// 2. Count the nodes that are free already.
	holders := make([]bool, len(a.grants))
	for i, s := range a.grants {
		votes := kind == unlocking && !s.mayHold() && q.voters.Votes(i) // first, or it might be the vote of a server that has just moved here
		if holders[i] = s.mayHold() || q.arrears().HasMoved(q.nodes[i], a.epoch); !holders[i] {
			r.tally.add(protocol.Granted)
			if votes { // it has never had the token, which counts towards a loss
				r.tally.lacking++
			}
		}
	}
	decided := r.conclude()
	a.mu.Unlock()
	if end.served || a.kind == inTransit {
		q.watchdog.remove(a)
	}
	if decided {
		r.announce()
	}

	// 3. Ask the others.
	r.carryOut(end, holders)
	return r
}

func (q *quorum) arrears() *node.Arrears { return q.nodes[0].Arrears() }

// carryOut sends a release to the nodes that may hold its token, and does what its plan says.
func (r *round) carryOut(end ending, holders []bool) {
	q, a, plan := r.q, r.acq, end.plan()
	send := func(next protocol.Action) {
		r.Next = next
		r.enqueue(func(i int) bool { return holders[i] })
		for i := range holders {
			if plan.reach == allNodes && !holders[i] {
				q.PassOn(i, a.keys(), next)
			}
		}
	}
	switch plan.sequel {
	case wakeLocalWaiter:
		q.lines.Ended(a.keys(), a.kind == shared, plan.next, send)
	case awaitBlockingKey:
		q.waitsOn(a, end.place, plan.blocking, holders)
		send(plan.next)
	case nothingMore:
		send(plan.next)
	}
	q.wakeNodes()
}

// awaitRelease waits until a release is decided or enough is closed. It returns nil if enough nodes are free of the token, and otherwise
// why not, or the loss that the answers have shown.
func (q *quorum) awaitRelease(r *round, enough <-chan struct{}) error {
	_ = r.await(context.Background(), enough)
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	if r.kind == unlocking && r.acq.outcome.release.by.loss != nil {
		return r.acq.outcome.release.by.loss
	}
	if !r.acq.outcome.release.confirmed {
		return (*unconfirmed)(r.failure())
	}
	return nil
}

// finishRelease is awaitRelease for the first release of a lock. It also tells the observer.
func (q *quorum) finishRelease(r *round, ev Event, enough <-chan struct{}) error {
	err := q.awaitRelease(r, enough)
	ev.Granted, ev.Err = r.tally.granted, err
	if errors.Is(err, ErrLost) {
		q.reportLost(r.acq, err)
	} else {
		q.reportReleased(ev)
	}
	return err
}
