package redlock

import (
	"context"
	"errors"

	"github.com/redlock/redlock/internal/clock"
)

// reportAcquired counts a call that got its lock, and tells the observer.
func (q *quorum) reportAcquired(l *Lock, req *request) {
	q.counters.acquired.Add(1)
	if !q.events.wants(evAcquired) {
		return
	}
	l.acq.mu.Lock()
	ev := q.newEvent(evAcquired, l.acq)
	l.acq.mu.Unlock()
	ev.Context, ev.Attempt, ev.Wait, ev.Holder = l.ctx, req.attempt, q.clock.Mono().Sub(req.since), req.holder
	q.events.emit(evAcquired, ev)
}

// reportDenied counts a round that did not get the lock, and tells the observer.
func (q *quorum) reportDenied(err error, req *request) {
	failed, ok := err.(*QuorumError)
	if !ok {
		return
	}
	if errors.Is(err, ErrHeld) {
		q.counters.denied.Add(1)
	} else {
		q.counters.noQuorum.Add(1)
	}
	q.events.emit(evDenied, Event{Resources: req.resources(), Label: req.label, Attempt: req.attempt,
		Wait: q.clock.Mono().Sub(req.since), Granted: failed.Granted, Need: failed.Need, Nodes: len(q.nodes), Err: err})
}

// reportGaveUp tells the observer how a call ended that got no lock. If err is nil, it got one.
func (q *quorum) reportGaveUp(ctx context.Context, req *request, err error) {
	if err != nil {
		q.events.emit(evGaveUp, Event{Context: ctx, Resources: req.resources(), Label: req.label, Wait: q.clock.Mono().Sub(req.since), Err: err})
	}
}

// reportsItsEnd returns whether an acquisition that is no longer held has an event "released" or "lost" for that. Each lock has one of them.
func (a *acquisition) reportsItsEnd() bool { return a.kind != inTransit && !a.tenure.orZero().workLost }

func (q *quorum) reportReleased(ev Event) {
	q.counters.released.Add(1)
	q.events.emit(evReleased, ev)
}

// reportLost tells of a loss that was found when the lock was given up.
func (q *quorum) reportLost(a *acquisition, why error) {
	a.mu.Lock()
	ev := q.newEvent(evLost, a)
	a.mu.Unlock()
	ev.Err = why
	q.counters.lost.Add(1)
	q.events.emit(evLost, ev)
}

// coverage is what events say about the nodes that lack a lock. It shares a word with the acquisition's phase.
type coverage struct {
	complete        bool  // every node has answered the acquire
	reportedMissing int16 // how many nodes did not hold it, as last reported
}

// notRenewedBy returns the nodes that did not confirm the last renewal, if it failed.
func (a *acquisition) notRenewedBy() []*NodeError {
	if a.failedRenewal == nil {
		return nil
	}
	return a.failedRenewal.Nodes
}

// reportMargin tells the observer if a held lock is on fewer nodes than before, or on all of them again.
func (q *quorum) reportMargin(a *acquisition) {
	if a.kind == inTransit || !q.events.wants(evDegraded) && !q.events.wants(evRestored) {
		return
	}
	a.mu.Lock()
	missing := int16(len(a.grants) - a.holding(q.clock.Now(), q.voters.Votes))
	before := a.coverage.reportedMissing
	known := a.phase == held && a.coverage.complete
	if known {
		a.coverage.reportedMissing = missing
	}
	ev := q.newEvent(evDegraded, a)
	a.mu.Unlock()
	switch {
	case !known:
	case missing > before:
		q.events.emit(evDegraded, ev)
	case missing == 0 && before > 0:
		q.events.emit(evRestored, ev)
	}
}

// newEvent returns an event about an acquisition. It is empty if nobody listens to that kind. a.mu must be held.
func (q *quorum) newEvent(k kind, a *acquisition) Event {
	if !q.events.wants(k) {
		return Event{}
	}
	now := q.clock.Now()
	g := a.holding(now, q.voters.Votes)
	return Event{Resources: a.resources(), Label: a.label, Fence: a.fence, Hold: clock.Elapsed(a.began, now), Granted: g, Need: q.need,
		Nodes: len(q.nodes), Margin: margin(a.holding(now, q.voters.VotesApart), q.need, len(q.nodes)), Validity: max(0, a.remaining(now))}
}
