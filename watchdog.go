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

// watchdog renews all held locks of a pool, in one goroutine. A timer for each lock would stand
// still while the machine is suspended, and could not batch renewals.
//
// A lock is renewed after a third of its TTL, or sooner in a single-node pool
// (internal/lease/schedule.go). When a majority confirms the renewal, the deadline moves
// (clockdrift.go). A majority is enough whatever the acquire needed, because it overlaps every
// quorum of a rival (rule 1 of the safety page). A renewal that too few nodes answer is retried.
// The lock is reported lost at its deadline, or as soon as so many nodes lack the key that no
// majority can have it.
//
//	watch --> schedule --> attend: deadline passed? renewal due? --> the nodes --> finishRenewal --> schedule
type watchdog struct {
	pool  *Pool                              // this group is read-only after start
	locks *agenda.Agenda[*lease.Acquisition] // held, or lost but unreleased; by due time
	stop  chan struct{}                      // closed by Close

	// sawDropped is set once a handle was garbage collected without Unlock. From then on, locks
	// record their caller's source line.
	sawDropped atomic.Bool
}

// watch starts renewing a lock that was just won, until startRelease removes it.
func (w *watchdog) watch(a *lease.Acquisition) {
	w.locks.Add(a)
	w.schedule(a)
}

// schedule enters the lock's next due time in the agenda.
func (w *watchdog) schedule(a *lease.Acquisition) { w.locks.Set(a, a.NextDue()) }

// run is the watchdog's goroutine: it renews or ends the locks that are due, until stop is closed.
// It never waits for a node, so a slow node delays no renewal.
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

// now reads the clock while no mutex is held. The tests in integration/sim find this method by
// name, and freeze a process here.
func (w *watchdog) now() clock.Instant { return w.pool.clock.Now() }

// attend ends or renews a lock that is due. It starts a renewal up to slack early, so that many
// renewals share a batch.
func (w *watchdog) attend(a *lease.Acquisition, slack time.Duration) {
	// 1. End the lock at its deadline, whether or not any node answers. Release an unlocked lock
	// when its minimum hold is over.
	p := w.pool
	isHeld := p.checkDeadline(a)
	if w.releaseUnkept(a) {
		return
	}
	defer w.schedule(a)
	if !isHeld {
		return
	}

	// 2. Send a renewal, or time out the nodes that have not answered the previous one. carryOut
	// calls finishRenewal once the answers decide the round.
	e := a.Attend(w.now(), slack)
	if r := e.Send; r != nil && r.Scheduled {
		w.warnIfDropped(a)
		p.report.lateness(r.Lateness)
	}
	p.carryOut(a, e)
}

// checkDeadline ends a lock whose deadline has passed. It reports whether the lock is still held,
// even if only for its minimum hold.
//
// The watchdog may be late, as after a process pause. So code must call checkDeadline before
// telling a caller that a lock is held.
func (p *Pool) checkDeadline(a *lease.Acquisition) bool {
	e, isHeld := a.CheckDeadline()
	p.carryOut(a, e)
	return isHeld
}

// releaseUnkept releases a lock in the background, and returns true, unless an open handle, a
// minimum hold or a handoff still keeps the lock. The handles of a lost lock keep it only for a
// limited time; see lease.Acquisition.EndIfUnkept.
func (w *watchdog) releaseUnkept(a *lease.Acquisition) bool {
	p := w.pool
	p.unlocking.RLock()
	defer p.unlocking.RUnlock()
	e, kept := a.EndIfUnkept(ErrUnlocked)
	p.carryOut(a, e)
	return !kept
}

// awaitRenewal waits for a renewal that a caller such as Extend has sent, until ctx ends or stop is
// closed. It returns finishRenewal's error.
func (p *Pool) awaitRenewal(ctx context.Context, r *lease.Round, stop <-chan struct{}) error {
	return p.finishRenewal(r, p.await(ctx, r, stop))
}

// finishRenewal applies and reports the outcome of the renewal r, and returns an error if the
// renewal failed. gaveUp is await's error if the caller stopped waiting. For the watchdog's
// renewals, finishRenewal runs in the goroutine that decided the round, and schedules the next
// renewal.
func (p *Pool) finishRenewal(r *lease.Round, gaveUp error) (err error) {
	p.checkDeadline(r.Acquisition) // a renewal confirmed after the deadline is ignored
	result, e := r.FinishRenewal(gaveUp != nil)
	switch result.Outcome {
	case lease.Confirmed:
		p.report.renewed(r)
	case lease.Failed:
		failure := (*unconfirmed)(p.explain.failure(result.Failure))
		p.nodes.Hurry() // reconnect sooner, in time for the retry
		p.report.renewalFailed(r, failure)
		err = failure
	case lease.Abandoned:
		if gaveUp == ErrClosed {
			gaveUp = reason.Closed // an ErrClosed would say that the work was not begun
		}
		err = (*unconfirmed)(p.explain.failure(result.Failure).withContext(gaveUp))
	case lease.Superseded: // the work has ended meanwhile, and a minimum hold has begun
		err = ErrUnlocked
	case lease.TransitUnanswered: // the lock is being handed off, and too few nodes answered
		err = ErrHandedOver
	}
	p.carryOut(r.Acquisition, e) // reports any loss, and schedules the next renewal
	return cmp.Or(result.Cause, err)
}

// recheck handles a jump of the local clock, as after a suspend: it ends expired locks, and has
// those with little validity left renewed at once.
func (w *watchdog) recheck() {
	for _, a := range w.locks.All() {
		w.pool.checkDeadline(a)
		w.pool.carryOut(a, a.PlanAfterJump())
	}
}

// renewToBridge schedules early renewals when node i has no vote because it may have restarted.
// Such a node still counts for the renewal of a lock that it confirmed recently (bridging, rule 10
// of the safety page), so that held locks survive a rolling restart. By the next regular renewal,
// that confirmation might be too old.
func (w *watchdog) renewToBridge(i int) {
	for _, a := range w.locks.All() {
		w.pool.carryOut(a, a.RenewToBridge(i))
	}
}

// warnIfDropped warns if a held lock's handle was garbage collected without Unlock. Locks record
// their source line only after the first leak, so the first warning names no line. After that, each
// line is reported once. The lock is still renewed, because its work may go on without the handle.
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
