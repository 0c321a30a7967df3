package redlock

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/voters"
)

// This file computes the terms (TTL, validity and time limits) for WithLease, and the limits of
// WithGrace. Both build on clockdrift.go.

// leaseTerms returns the terms of WithLease(d). No TTL may exceed the restart guard, so a longer
// lease gets confirmedFor as its TTL, and is renewed until d is over. Any other lease is fixed: its
// TTL is d, and it is not renewed.
func leaseTerms(d, confirmedFor, guard time.Duration, drift clock.Drift) lease.Terms {
	t := lease.Terms{TTL: wholeMillis(d), Fixed: true, ConfirmedFor: confirmedFor}
	if voters.ModeOf(guard) == voters.Guarded && d > guard {
		t.TTL, t.Fixed, t.LongLease = confirmedFor, false, d
	}
	t.Validity = validity(drift, t.TTL)
	return t
}

// resizedTerms returns the TTL, validity and lease of a lock after ExtendFor(d), or an error if d
// does not fit the lock. hold is the time left of WithMinHold.
func resizedTerms(d time.Duration, present *lease.Terms, grace, hold, guard time.Duration, drift clock.Drift) (lease.Terms, error) {
	t := leaseTerms(d, present.ConfirmedFor, guard, drift)
	if !t.Fixed && t.TTL < present.TTL { // a longer lease must not shorten the validity
		t.TTL, t.Validity = present.TTL, present.Validity
	}
	switch lasts := cmp.Or(t.LongLease, t.Validity); {
	case !present.IsLease():
		return t, usageError("ExtendFor(%v): this lock has no lease, and is renewed while it is held; to choose its end, take it with WithLease", d)
	case lasts < time.Millisecond:
		return t, usageError("ExtendFor(%v) leaves nothing after the drift allowance; the smallest that works is %v", d, smallestTTL(drift))
	case lasts <= grace:
		return t, usageError("ExtendFor(%v) leaves no time to work before WithGrace(%v) begins: choose a longer lease", d, grace)
	case lasts < hold:
		return t, usageError("ExtendFor(%v) would end the lease within WithMinHold, of which %v are left: choose a longer lease", d, hold.Round(time.Millisecond))
	case !t.Fixed && grace > longestGrace(t.TTL, t.Validity):
		return t, usageError("ExtendFor(%v) is above the restart guard, where a lease is trusted for %v at a time. WithGrace(%v) is too long for that: "+
			"extend by at most %v, or take the lock with a shorter grace", d, t.TTL, grace, guard)
	}
	return t, nil
}

// longestDefaultGrace limits the grace of a call without WithGrace.
const longestDefaultGrace = 5 * time.Second

// writeGraceFor returns how long work may go on after the caller's ctx has ended, which is also the
// longest lock delay; see grace.go.
func (o *lockOptions) writeGraceFor(t *lease.Terms) time.Duration {
	if o.grace.set {
		return o.grace.d
	}
	return min(t.TTL/3, longestDefaultGrace)
}

// graceFor returns how long before the lock's deadline its work is told to stop: WithGrace, or the
// default of Lead. The grace must leave time to work before the lock ends (limit), and time to
// renew the lock (most).
func (o *lockOptions) graceFor(t *lease.Terms) (time.Duration, error) {
	limit, most := cmp.Or(t.MaxHold, t.LongLease, clock.Forever), longestGrace(t.TTL, t.Validity)
	if t.Fixed {
		limit, most = t.Validity, clock.Forever
	}
	switch grace := o.grace.d; {
	case !o.grace.set && o.leads && !t.IsLease():
		return min(o.writeGraceFor(t), limit/3, most), nil
	case grace >= limit:
		return 0, usageError("WithGrace(%v) leaves no time to work, for the lock ends after %v: shorten the grace, or raise WithMaxHold "+
			"(or, in Go, WithLease)", grace, limit)
	case grace > most:
		return 0, usageError("WithGrace(%v) is too long for a TTL of %v, because the work would be stopped before the lock is renewed: set at most %v, "+
			"or raise WithTTL, which WithRestartGuard limits", grace, t.TTL, most)
	}
	return o.grace.d, nil
}

// longestGrace returns the largest WithGrace for a renewed lock. The renewal, due within a third of
// the TTL, must have time to succeed before the grace begins, even with a large drift allowance.
func longestGrace(ttl, validity time.Duration) time.Duration {
	return max(0, min(ttl/2, (validity-ttl/3)/5*4))
}
