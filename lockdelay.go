package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/reason"
)

// NoPendingWrite marks err as having left no write under way, so that a function of [Pool.Do],
// [Pool.Lead] or [Lock.Do] that returns it causes no lock delay. Use it for a lookup that has timed
// out, or a loop that stops between items. Never use it if a write has not been answered, even an
// earlier one: that write could land after the next owner has read.
//
// The result has err's text, and matches all that err does. The mark survives wrapping with %w.
// Other errors that are joined with the result count by themselves. NoPendingWrite(nil) is nil.
func NoPendingWrite(err error) error {
	if err == nil {
		return nil
	}
	return reason.Settled{Err: err}
}

// A write that is slow to be answered may also be slow to land, so the lock delay follows the
// work's time. A fixed delay would let a few short timeouts shut out all other callers.
const (
	delayPerWork = 10 // the lock delay, in multiples of the function's time
	leastOfGrace = 5  // the shortest lock delay is the grace divided by this
)

// lockDelay returns for how long the resource must stay taken after a function under l has failed
// with err. internal/lease/interrupted.go keeps the keys for that time.
func (l *Lock) lockDelay(run workRun, err error) time.Duration {
	a := l.acquisition()
	grace, ran := a.WriteGrace, l.pool.clock.Mono().Sub(run.began)
	rest := withoutHarmless(err)
	switch _, unsettled := reason.Split(err, isSettled); {
	// The text around a settled error may quote the failure of a write, as in "%v; undo: %w".
	case unsettled == nil && !reason.QuotesDriver(rest):
		return 0
	// Not all drivers wrap ctx's error, and the loss of a further lock hides context.Canceled.
	case run.ctx.Err() != nil, errors.Is(rest, ErrLost):
		return grace
	}

	hungUp := run.hadCaller && l.ctx.Err() != nil
	var least time.Duration
	switch shown := reason.InterruptionOf(rest); {
	// A ctx can end when a write has only just begun, so the work's time is not enough to go by.
	case shown == reason.Certain, errors.Is(rest, context.Cause(l.ctx)), shown == reason.Suspected && hungUp:
		if least = grace / leastOfGrace; a.HasWithGrace {
			least = grace
		}
	case shown == reason.NotInterrupted:
		return 0
	}
	return min(max(delayPerWork*min(ran, grace), least), grace)
}

// isSettled reports whether err itself leaves no write for the next owner to miss: it has the mark
// of NoPendingWrite or of package fencesql, or comes from a wait for a further lock.
func isSettled(err error) bool {
	switch err.(type) {
	case reason.Settled, *QuorumError:
		return true
	}
	return slices.Contains(notBegun, err)
}

// withoutHarmless returns err without its settled errors and failed dials.
func withoutHarmless(err error) error {
	return reason.Without(err, func(e error) bool { return isSettled(e) || reason.IsDial(e) })
}

// reportLockDelay tells the observer, the log and the pool's next callers that a lock delay of d
// begins, because a function under l has failed with err.
func (l *Lock) reportLockDelay(d time.Duration, err error) {
	p, a := l.pool, l.acquisition()
	p.delays.add(a, d)
	if !p.report.events.wants(evLockDelay) {
		return
	}
	// The error's whole text could have a secret, or a customer's data.
	cause := fmt.Sprintf("an error of type %T", err)
	if phrase := reason.InterruptionPhrase(withoutHarmless(err)); phrase != "" {
		cause = strconv.Quote(phrase)
	}
	ev := l.warning(usageError("the work at %s failed with %s, so the resource stays taken for a lock delay of %v, in which its last write can land; "+
		"if it leaves no write under way, return redlock.NoPendingWrite(err)", callersLine(), cause, d.Round(time.Microsecond)))
	ev.Context, ev.Hold, ev.LockDelay = l.ctx, a.Snapshot().Age, d
	p.report.events.emit(evLockDelay, ev)
}

// lockDelays are the lock delays of a pool that are not over.
type lockDelays struct {
	lengths sync.Map // time.Duration by holderID
}

// holderID is what a Holder shows of a lock on one resource.
type holderID struct {
	resource, label string
	since           int64
}

func idOf(h *Holder) holderID { return holderID{h.Resource, h.Label, h.Since.UnixMilli()} }

// add remembers a's lock delay until it is over.
func (ds *lockDelays) add(a *lease.Acquisition, d time.Duration) {
	for _, resource := range a.Resources() {
		id := idOf(localHolder(a, resource))
		ds.lengths.Store(id, d)
		time.AfterFunc(d, func() { ds.lengths.CompareAndDelete(id, d) })
	}
}

// explain returns err, the error of a call, with a note if one of these delays has refused the
// call. The note has no word such as "timeout", which would pass the delay on to an enclosing lock.
func (ds *lockDelays) explain(err error) error {
	if failed, ok := err.(*QuorumError); ok && failed.verdict == ErrHeld && failed.Holder != nil {
		if d, ok := ds.lengths.Load(idOf(failed.Holder)); ok {
			noted := *failed
			noted.note = fmt.Sprintf("its work was interrupted, and a lock delay of %v lets its last write land", d.(time.Duration).Round(time.Microsecond))
			return &noted
		}
	}
	return err
}
