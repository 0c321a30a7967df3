package redlock

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// counters are the lock counters behind Stats.
type counters struct {
	acquired, denied, noQuorum, renewed, renewalsFailed, lost, released atomic.Uint64
	refilled, raised                                                    atomic.Uint64
	waiting                                                             atomic.Int64
	maxLateness                                                         atomic.Int64
}

// reporter counts what happens to locks, and emits the matching events.
type reporter struct {
	events      *events // this group is set by start, then read-only
	nodes, need int
	clock       clock.Clock

	counters   counters
	warnsAgain atomic.Int64 // the clock.Mono before which warnIfStuck stays quiet
}

// event describes lock a, or returns an empty Event if nobody listens to kind k.
func (r *reporter) event(k eventKind, a *lease.Acquisition) Event {
	if !r.events.wants(k) {
		return Event{}
	}
	return r.describe(a, a.Snapshot())
}

func (r *reporter) describe(a *lease.Acquisition, s lease.Snapshot) Event {
	return Event{Resources: a.Resources(), Label: a.Label, Fence: a.Fence(), Hold: s.Age, Granted: s.Holding, Need: r.need, Nodes: r.nodes,
		Margin: s.Margin, Validity: s.Validity, LockDelay: s.LockDelay}
}

func (r *reporter) acquired(l *Lock, c *lockCall) {
	r.counters.acquired.Add(1)
	if r.events.wants(evAcquired) {
		ev := r.event(evAcquired, l.acquisition())
		ev.Context, ev.Attempt, ev.Wait, ev.Holder = l.ctx, c.attempt, r.clock.Mono().Sub(c.since), c.holder
		r.events.emit(evAcquired, ev)
	}
}

// denied reports a failed attempt, if err is a *QuorumError.
func (r *reporter) denied(err error, c *lockCall) {
	failed, ok := err.(*QuorumError)
	if !ok {
		return
	}
	switch {
	case failed.isTaken():
		r.counters.denied.Add(1)
	// Operators alert on this counter, so omit attempts whose caller gave up on healthy nodes.
	case failed.verdict == ErrNoQuorum && !failed.cutShort:
		r.counters.noQuorum.Add(1)
	}
	r.events.emit(evDenied, Event{Resources: c.Resources(), Label: c.Label, Attempt: c.attempt,
		Wait: r.clock.Mono().Sub(c.since), Granted: failed.Granted, Need: failed.Need, Nodes: r.nodes, Err: err})
	r.warnIfStuck(failed, c)
}

const (
	stuckAfter     = time.Second // without a quorum; shorter outages end by themselves
	stuckWarnEvery = time.Minute
)

// warnIfStuck warns if a call is waiting for something that neither an Unlock nor the end of a
// restart delay will fix. The caller itself may never see an error. A key without expiry also
// concerns a call that does not wait, because a scheduled job takes ErrHeld for another host's run.
func (r *reporter) warnIfStuck(failed *QuorumError, c *lockCall) {
	now := r.clock.Mono()
	waited := now.Sub(c.since)
	neverExpires := failed.Holder != nil && failed.Holder.Left < 0
	noQuorumInSight := failed.verdict == ErrNoQuorum && !failed.isTaken() && failed.RetryAfter == 0 && waited >= stuckAfter
	stuck := neverExpires || c.waits && (failed.cause == ErrSettings || noQuorumInSight)
	if !stuck || failed.ctxErr != nil {
		return
	}
	if next := r.warnsAgain.Load(); int64(now) >= next && r.warnsAgain.CompareAndSwap(next, int64(now.Add(stuckWarnEvery))) {
		r.events.emit(evWarning, Event{Resources: c.Resources(), Label: c.Label, Wait: waited, Err: failed})
	}
}

// gaveUp reports a call that ended without a lock.
func (r *reporter) gaveUp(ctx context.Context, c *lockCall, err error) {
	if err != nil {
		r.events.emit(evGaveUp, Event{Context: ctx, Resources: c.Resources(), Label: c.Label, Wait: r.clock.Mono().Sub(c.since), Err: err})
	}
}

// lateness records the worst delay of a renewal. Only the watchdog's goroutine calls it.
func (r *reporter) lateness(late time.Duration) {
	r.counters.maxLateness.Store(max(int64(late), r.counters.maxLateness.Load()))
}

// renewed reports a successful renewal, which needs only a majority, whatever WithQuorum says.
func (r *reporter) renewed(renewal *lease.Round) {
	r.counters.renewed.Add(1)
	ev := r.event(evRenewed, renewal.Acquisition)
	ev.Lateness, ev.Need = renewal.Lateness, protocol.Majority(r.nodes)
	r.events.emit(evRenewed, ev)
}

func (r *reporter) renewalFailed(renewal *lease.Round, why *unconfirmed) {
	r.counters.renewalsFailed.Add(1)
	ev := r.event(evRenewalFailed, renewal.Acquisition)
	ev.Granted, ev.Need, ev.Lateness, ev.Err = why.Granted, why.Need, renewal.Lateness, why
	r.events.emit(evRenewalFailed, ev)
}

// margin reports a held lock that is on fewer nodes than before, or on all nodes again.
func (r *reporter) margin(a *lease.Acquisition) {
	if !r.events.wants(evDegraded) && !r.events.wants(evRestored) {
		return
	}
	switch change, status := a.CheckCoverage(); change {
	case lease.Degraded:
		r.events.emit(evDegraded, r.describe(a, status))
	case lease.Restored:
		r.events.emit(evRestored, r.describe(a, status))
	}
}

func (r *reporter) released(ev Event) {
	r.counters.released.Add(1)
	r.events.emit(evReleased, ev)
}

func (r *reporter) lost(a *lease.Acquisition, e lease.Effects) {
	r.counters.lost.Add(1)
	ev := r.event(evLost, a)
	if ev.Err = e.Err; e.HoldLeft > 0 {
		ev.Validity = 0 // the keys stay for a minimum hold, but the holder may not rely on them
	}
	r.events.emit(evLost, ev)
}
