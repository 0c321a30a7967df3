package redlock

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/reason"
)

// watchdog renews all held locks of a pool on all nodes, with one goroutine. A timer for each lock would stand still while the machine is
// suspended, and could not send many renewals together.
//
// A lock is renewed after a third of its TTL, or sooner on an only node (internal/lease/schedule.go).
// When a majority has confirmed that, its deadline moves (clockdrift.go). A majority is enough
// whatever the acquire needed, because every quorum of a rival has one of those nodes (rule 1 of the safety page). A renewal that too few nodes
// answer is repeated. The lock is reported lost at its deadline, or as soon as so many nodes lack it that no majority can have it.
//
//	watch --> schedule --> attend: deadline passed? renewal due? --> the nodes --> finishRenewal --> schedule
type watchdog struct {
	pool  *Pool                              // set by start, then read-only, like the others of this group
	locks *agenda.Agenda[*lease.Acquisition] // those that are held, or lost but not released yet, by when they are due
	stop  chan struct{}                      // Close closes it

	sawDropped atomic.Bool // a caller has dropped a handle: from now on locks remember the line that took them
}

// watch gives the watchdog a lock that was just won. startRelease takes it away again.
func (w *watchdog) watch(a *lease.Acquisition) {
	w.locks.Add(a)
	w.schedule(a)
}

// schedule asks a lock when it needs attention next, and enters that in the agenda.
func (w *watchdog) schedule(a *lease.Acquisition) { w.locks.Set(a, a.NextDue()) }

// run is the watchdog's goroutine. It ends when stop is closed. It never waits for a node, so a slow one delays no other lock's renewal.
func (w *watchdog) run() {
	var due []*lease.Acquisition
	var slack time.Duration
	for running := true; running; running = w.locks.Wait(w.stop) {
		if w.locks.HasJumped(w.now()) {
			w.recheck()
		}
		due, slack = w.locks.TakeDue(due[:0])
		for batch := range slices.Chunk(due, node.MaxBatch) {
			for _, a := range batch {
				w.attend(a, slack)
			}
			w.pool.nodes.Wake()
		}
		clear(due)
	}
}

// now reads the clock where no mutex is held. The tests in integration/sim freeze a process here, and find the place by this name.
func (w *watchdog) now() clock.Instant { return w.pool.clock.Now() }

// attend does what is due for a lock. It begins a renewal up to slack early, so that those of many locks share a batch.
func (w *watchdog) attend(a *lease.Acquisition, slack time.Duration) {
	// 1. The deadline ends it, whether or not any node answers. So does the end of its minimum hold, if nobody uses it.
	p := w.pool
	isHeld := p.checkDeadline(a)
	if w.releaseUnkept(a) {
		return
	}
	defer w.schedule(a)
	if !isHeld {
		return
	}

	// 2. Send a renewal, or count the nodes that have not answered the last one as silent. Its verdict leads to finishRenewal.
	e := a.Attend(w.now(), slack)
	if r := e.Send; r != nil && r.Scheduled {
		w.warnIfDropped(a)
		p.report.lateness(r.Lateness)
	}
	p.carryOut(a, e)
}

// checkDeadline ends a lock whose deadline has passed. It returns whether the lock is held, if only for its minimum hold.
//
// The watchdog may be late, as after a pause of the process. So whatever tells a caller that a lock is held calls this first.
func (p *Pool) checkDeadline(a *lease.Acquisition) bool {
	e, isHeld := a.CheckDeadline()
	p.carryOut(a, e)
	return isHeld
}

// releaseUnkept releases a lock in the background once neither a handle nor a minimum hold keeps it. It returns false if one does.
func (w *watchdog) releaseUnkept(a *lease.Acquisition) bool {
	p := w.pool
	p.unlocking.RLock()
	defer p.unlocking.RUnlock()
	e, kept := a.EndIfUnkept(ErrUnlocked)
	p.carryOut(a, e)
	return !kept
}

// awaitRenewal waits for a renewal that a caller has sent, as Extend does, until ctx ends or stop is closed. It returns what finishRenewal
// does.
func (p *Pool) awaitRenewal(ctx context.Context, r *lease.Round, stop <-chan struct{}) error {
	return p.finishRenewal(r, p.await(ctx, r, stop))
}

// finishRenewal applies the verdict of a renewal, reports it, and returns why the renewal has failed. gaveUp is why its caller did not wait
// for the verdict, if so. For the watchdog's renewals it runs in the goroutine that has decided the round, and plans the next one.
func (p *Pool) finishRenewal(r *lease.Round, gaveUp error) (err error) {
	p.checkDeadline(r.Acquisition) // a round that was won after the deadline has won nothing
	result, e := r.FinishRenewal(gaveUp != nil)
	switch result.Outcome {
	case lease.Confirmed:
		p.report.renewed(r)
	case lease.Failed:
		failure := (*unconfirmed)(p.explain.failure(result.Failure))
		p.nodes.Hurry()
		p.report.renewalFailed(r, failure)
		err = failure
	case lease.Abandoned:
		if gaveUp == ErrClosed {
			gaveUp = reason.Closed // an ErrClosed would say that the work was not begun
		}
		err = (*unconfirmed)(p.explain.failure(result.Failure).withContext(gaveUp))
	case lease.Superseded:
		err = ErrUnlocked
	case lease.TransitUnanswered:
		err = ErrHandedOver
	}
	p.carryOut(r.Acquisition, e) // that reports a loss which the answers have shown, and schedules the next renewal
	return cmp.Or(result.Cause, err)
}

// recheck looks at every lock after our clock has jumped. Some have ended, and others must be renewed at once.
func (w *watchdog) recheck() {
	for _, a := range w.locks.All() {
		w.pool.checkDeadline(a)
		w.pool.carryOut(a, a.PlanAfterJump())
	}
}

// renewToBridge renews the locks that node i, which has just lost its vote, can still confirm during its restart delay (rule 10 of
// the safety page). By their next regular renewal, too little of its last confirmation might be left for that.
func (w *watchdog) renewToBridge(i int) {
	for _, a := range w.locks.All() {
		w.pool.carryOut(a, a.RenewToBridge(i))
	}
}

// warnIfDropped warns of a lock that is held although its handle is gone: once, and from then on once for each line of code that takes such
// locks. The lock is still renewed, because the work that it protects may go on without the handle.
func (w *watchdog) warnIfDropped(a *lease.Acquisition) {
	line, dropped := a.FindDropped()
	if !dropped {
		return
	}
	w.sawDropped.Store(true)
	at := ""
	if line != 0 {
		at = ", taken at " + line.String() + ","
	}
	w.pool.report.events.warnOnce("dropped"+at, Event{Resources: a.Resources(), Label: a.Label, Err: usageError("the lock on %s%s is held, but its "+
		"handle is gone, so it is renewed until the pool is closed: defer its Unlock, or keep the handle to hold it for good", reason.Names(a.Resources()), at)})
}
