package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
)

// ReserveFence makes every later owner of the lock's resources get a fence above f, so that this owner may write with f. Fence does not
// change. It is for moving to other servers, see docs/operations.md: who holds a resource in two keyspaces reserves the higher fence in both.
//
// If f is above Fence, it takes one round trip and fails as Extend does; then do not use f. It does not prolong a lease. It refuses an f
// that is more than half the restart guard ahead of the nodes' clocks, because only these keep fences rising after a loss of data.
// Without a guard there is no such promise, and the limit is half a year.
func (l *Lock) ReserveFence(ctx context.Context, f uint64) error {
	if l.isZero() {
		return errZeroLock
	}
	if ctx == nil {
		return errNilContext
	}
	q, a := l.q, l.acq
	if err := l.Err(); err != nil || f <= a.fence {
		return err
	}
	now, most := q.fences.Time(q.clock.Mono()), cmp.Or(q.voters.Guard, longest)/2
	if f > uint64(now.Add(most).UnixMicro()) {
		ahead := time.UnixMicro(int64(min(f, fence.Max))).Sub(now).Round(time.Millisecond)
		return usageError("ReserveFence(%d): that is %v ahead of the nodes' clocks, at most %v; give the Fence of another lock, "+
			"and synchronise the clocks of both pools' servers", f, ahead, most)
	}

	// A renewal raises the counters to the fence that it carries, on a majority. Every later quorum has one of these nodes.
	r := q.newRenewalWithinLease(a)
	r.Fence, r.done = fence.Text(f), make(chan struct{})
	r.ask(nil)
	_, err := q.awaitRenewal(ctx, r, q.closing)
	return cmp.Or(l.Err(), err)
}

// newRenewalWithinLease makes a renewal that moves neither the deadline of a fixed lease nor the expiry of its keys.
func (q *quorum) newRenewalWithinLease(a *acquisition) *round {
	a.mu.Lock()
	t, confirmed := a.terms, a.confirmedAt
	a.mu.Unlock()
	if !t.fixed {
		return q.newRenewal(a, t.ttl)
	}
	r := q.newRenewal(a, max(time.Millisecond, t.ttl-clock.Elapsed(confirmed, q.clock.Now())))
	r.countsFrom = &confirmed
	return r
}
