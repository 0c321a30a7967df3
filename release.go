package redlock

import (
	"context"
	"errors"

	"github.com/redlock/redlock/internal/protocol"
)

// Unlock releases the lock. It returns nil once a quorum of nodes is free of it. If nodes are silent, it waits for a few node timeouts, and
// for longer only after thousands of other calls of this process. It works even if ctx has ended. If the lock has other handles (see
// WithNested and RLock), or its WithMinHold is not over, Unlock ends only this handle and returns nil at once.
//
// Unlock says that the work is over, also if a function of Do still runs. Call it after a loss, too: a lost lock keeps the keys that it
// still has until Unlock or its deadline, so that the work can stop before others begin.
//
// ErrNotReleased means: the lock was held until this call, but too few nodes have confirmed the release; it goes on in the background.
// ErrLost means: the lock was lost before this call. The answers to the release may be the first to show that, and then only Unlock tells:
// Err stays ErrUnlocked. A second Unlock returns the same, but asks again after ErrNotReleased.
func (l *Lock) Unlock(context.Context) error {
	q, a := l.q, l.acq
	q.inUse.add()
	defer q.inUse.done()
	q.checkDeadline(a)
	q.unlocking.RLock()
	a.mu.Lock()
	if a.leave(l.user, ErrUnlocked) && a.phase == held && !a.isWanted(q.clock.Mono()) {
		a.end(ErrUnlocked)
		a.unlocker, a.unlocked = l.user, make(chan struct{})
		ev := q.newEvent(evReleased, a)
		ev.Context = l.ctx
		a.mu.Unlock()
		r := q.startRelease(a, a.unlocked)
		q.unlocking.RUnlock()
		return q.finishRelease(r, ev, nil)
	}
	again, loss := a.unlocker == l.user, l.loss
	a.mu.Unlock()
	q.unlocking.RUnlock()
	if again {
		return l.unlockAgain()
	}
	if !q.releaseUnkept(a) {
		q.watchdog.schedule(a) // it has to release the lock later
	}
	return loss
}

// unlockAgain is a further Unlock of the handle that released the lock. It waits for the first release: if it overtook that, the lock would
// look lost.
func (l *Lock) unlockAgain() error {
	q, a := l.q, l.acq
	<-a.unlocked
	a.mu.Lock()
	loss, released := l.loss, a.released
	a.mu.Unlock()
	if loss != nil || released {
		return loss
	}
	return q.awaitRelease(q.startRelease(a, make(chan struct{})), nil)
}

// startRelease releases a dead acquisition on every node that may hold its keys. A node counts as free if it was never asked, has denied
// the acquisition, or confirms the release. done is closed once K nodes are free, or no longer can be. The releases also update the queues
// of waiting calls.
func (q *quorum) startRelease(a *acquisition, done chan struct{}) *round {
	// 1. Which nodes have to be asked?
	a.mu.Lock()
	r := q.newRound(protocol.Release, a, a.ttl, q.need)
	q.lastUse.Store(int64(q.clock.Mono()))
	r.done = done
	may := make([]bool, len(a.grants)) // nodes that may hold our keys
	targets := 0
	for i, s := range a.grants {
		if may[i] = s.mayHold; s.mayHold {
			targets++
		}
	}
	r.granted = len(a.grants) - targets
	owned, place, queued, from, why := a.owned, a.place, a.queued, a.from, a.err
	a.owned, a.place = false, "" // a second release must not change the queues again
	if owned && a.unlocker != nil {
		r.Op = protocol.Unlock
		r.beginJudging()
	}
	decided := r.conclude()
	a.mu.Unlock()
	if owned || a.handsOver {
		q.watchdog.remove(a)
	}
	if decided {
		r.announce()
	}

	// 2. Ask them. The others may have offered us the keys since they denied them. With all, they are asked to pass these on.
	release := func(next protocol.Action, all bool) {
		r.Next = next
		r.enqueue(func(i int) bool { return may[i] })
		for i := range may {
			if all && !may[i] {
				q.PassOn(i, a.keys, next)
			}
		}
	}
	var leave protocol.Action
	if queued = queued && place != ""; queued { // or else no node knows the place
		leave = protocol.Leave(place)
	}
	switch {
	case owned:
		q.lines.Ended(a.keys, a.reads, leave, func(next protocol.Action) { release(next, queued) })
	case from != "" && !a.handsOver:
		release(protocol.GiveBack(from), false)
	case place == "":
		release(protocol.Action{}, false)
	case !errors.Is(why, ErrHeld): // Too few nodes answer. At the head of a queue, this call would only delay others.
		release(leave, queued)
	case len(a.keys) == 1:
		release(protocol.Join(place), false) // it still waits
	default:
		var denied *QuorumError
		errors.As(why, &denied)
		q.waitsOn(a, place, denied.key, may)
		release(protocol.Stay(place), !a.fair)
	}
	q.wakeNodes()
	return r
}

// awaitRelease waits until a release is decided or enough is closed. It returns nil if enough nodes are free of the token, and otherwise
// why not, or the loss that the answers have shown.
func (q *quorum) awaitRelease(r *round, enough <-chan struct{}) error {
	_ = r.await(context.Background(), enough)
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	if r.Op == protocol.Unlock && r.acq.unlocker.loss != nil {
		return r.acq.unlocker.loss
	}
	if !r.acq.released {
		return (*unconfirmed)(r.failure())
	}
	return nil
}

// finishRelease is awaitRelease for the first release of a lock. It also tells the observer.
func (q *quorum) finishRelease(r *round, ev Event, enough <-chan struct{}) error {
	err := q.awaitRelease(r, enough)
	ev.Granted, ev.Err = r.granted, err
	if errors.Is(err, ErrLost) {
		q.reportLost(r.acq, err)
	} else {
		q.reportReleased(ev)
	}
	return err
}
