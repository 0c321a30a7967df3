package redlock

import (
	"context"
	"errors"

	"github.com/redlock/redlock/internal/node"
)

// startRelease releases a dead acquisition on every node that may hold its keys. A node counts as free if it was never asked, has denied
// the acquisition, or confirms the release. done is closed once K nodes are free, or no longer can be. The releases also update the queues
// of waiting calls.
func (q *quorum) startRelease(a *acquisition, done chan struct{}) *round {
	// 1. Which nodes have to be asked?
	a.mu.Lock()
	r := q.newRound(node.Release, a, a.ttl, q.need)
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
	decided := r.granted >= r.need && r.decide(won)
	a.mu.Unlock()
	if owned || a.handsOver {
		q.watchdog.remove(a)
	}
	if decided {
		r.announce()
	}

	// 2. Ask them. The others may have offered us the keys since they denied them. With all, they are asked to pass these on.
	release := func(next string, all bool) {
		r.Next = next
		r.enqueue(func(i int) bool { return may[i] })
		for i := range may {
			if all && !may[i] {
				q.PassOn(i, a.keys, next)
			}
		}
	}
	leave := ""
	if queued = queued && place != ""; queued { // or else no node knows the place
		leave = "-" + place
	}
	switch {
	case owned:
		q.lines.Ended(a.keys, a.reads, leave, func(next string) { release(next, queued) })
	case from != "" && !a.handsOver:
		release("<"+from, false)
	case place == "":
		release("", false)
	case !errors.Is(why, ErrHeld): // Too few nodes answer. At the head of a queue, this call would only delay others.
		release(leave, queued)
	case len(a.keys) == 1:
		release("+"+place, false) // it still waits
	default:
		var denied *QuorumError
		errors.As(why, &denied)
		q.waitsOn(a, place, denied.key, may)
		release("="+place, !a.fair)
	}
	q.wakeNodes()
	return r
}

// awaitRelease waits until a release is decided or enough is closed. It returns nil if enough nodes are free of the token, and otherwise
// why not.
func (q *quorum) awaitRelease(r *round, enough <-chan struct{}) error {
	_ = r.await(context.Background(), enough)
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	if r.acq.released = r.acq.released || r.verdict == won; !r.acq.released {
		return (*unconfirmed)(r.failure())
	}
	return nil
}

// finishRelease is awaitRelease for the first release of a lock. It also tells the observer.
func (q *quorum) finishRelease(r *round, ev Event, enough <-chan struct{}) error {
	err := q.awaitRelease(r, enough)
	ev.Granted, ev.Err = r.granted, err
	q.reportReleased(ev)
	return err
}

func (q *quorum) reportReleased(ev Event) {
	q.counters.released.Add(1)
	q.events.emit(evReleased, ev)
}
