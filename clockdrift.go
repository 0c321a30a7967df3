package redlock

import (
	"cmp"
	"math"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// The validity of a lock:
//
//	start                          now                        deadline          start + TTL
//	  |------- elapsed -------------|------- remaining ----------|--- allowance ---|
//	  |                                                          |                 the first node may forget the key
//	  read before the first byte leaves                          validity = TTL - allowance
//
// start is read on our clock before any node starts counting. So every node forgets the key later than start + TTL of its own clock. The
// allowance covers clocks that differ in rate, see WithDrift. A renewal that a majority confirms moves start to when it left. WithMaxHold
// ends a lock earlier.
//
// This file turns options into such terms. internal/lease subtracts the elapsed time.

// validity returns how long after its start a lock with this TTL proves ownership. Zero or less means never.
func validity(d clock.Drift, ttl time.Duration) time.Duration {
	return ttl - d.Allowance(ttl)
}

// terms returns for how long a lock with these options lasts.
func (o *poolOptions) terms(l *lockOptions) (lease.Terms, error) {
	t := lease.Terms{TTL: wholeMillis(cmp.Or(l.ttl, defaultTTL)), MaxHold: l.maxHold}
	if l.lease > 0 {
		t = leaseTerms(l.lease, min(t.TTL, o.guard), o.guard, o.drift)
	}
	if o.guard > 0 && t.TTL > o.guard {
		return t, usageError("a TTL of %v is more than the restart guard: set WithTTL(%v) or less. That does not limit the work, as a held lock is renewed",
			t.TTL, o.guard)
	}
	if t.Validity = validity(o.drift, t.TTL); t.Validity < time.Millisecond {
		return t, usageError("a TTL of %v leaves nothing after the drift allowance of %v; the smallest that works is %v",
			t.TTL, o.drift.Allowance(t.TTL), smallestTTL(o.drift))
	}
	return t, nil
}

// leaseTerms returns the terms of WithLease(d).
func leaseTerms(d, confirmedFor, guard time.Duration, drift clock.Drift) lease.Terms {
	t := lease.Terms{TTL: wholeMillis(d), Fixed: true, ConfirmedFor: confirmedFor}
	if guard > 0 && d > guard {
		t.TTL, t.Fixed, t.LongLease = confirmedFor, false, d
	}
	t.Validity = validity(drift, t.TTL)
	return t
}

// resizedTerms returns the terms of ExtendFor(d) for a lock with this grace, of whose minimum hold so much is left.
func resizedTerms(d time.Duration, present *lease.Terms, grace, hold, guard time.Duration, drift clock.Drift) (lease.Terms, error) {
	t := leaseTerms(d, present.ConfirmedFor, guard, drift)
	if !t.Fixed && t.TTL < present.TTL { // asking for more must not cost validity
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

// leaderGrace is the longest default grace of Lead.
const leaderGrace = 5 * time.Second

// graceFor returns the grace of a lock with these terms, or an error if it would leave no time to work.
func (o *lockOptions) graceFor(t *lease.Terms) (time.Duration, error) {
	limit, most := cmp.Or(t.MaxHold, t.LongLease, clock.Forever), longestGrace(t.TTL, t.Validity)
	if t.Fixed {
		limit, most = t.Validity, clock.Forever
	}
	switch grace := o.grace.d; {
	case !o.grace.set && o.leads && !t.IsLease():
		return min(t.TTL/3, limit/3, leaderGrace, most), nil
	case grace >= limit:
		return 0, usageError("WithGrace(%v) leaves no time to work, for WithLease or WithMaxHold ends the lock after %v: shorten the grace, or raise "+
			"that limit", grace, limit)
	case grace > most:
		return 0, usageError("WithGrace(%v) is too long for a TTL of %v, because the work would be stopped before the lock is renewed: set at most %v, "+
			"or raise WithTTL, which WithRestartGuard limits", grace, t.TTL, most)
	}
	return o.grace.d, nil
}

// longestGrace returns the most that WithGrace may be for a lock that is renewed after a third of its TTL. That renewal must have time to succeed
// before the grace begins, also if the drift allowance is large.
func longestGrace(ttl, validity time.Duration) time.Duration {
	return max(0, min(ttl/2, (validity-ttl/3)/5*4))
}

// smallestTTL returns the shortest TTL, in whole milliseconds, whose validity is at least a millisecond.
func smallestTTL(d clock.Drift) time.Duration {
	need := time.Millisecond + d.Floor
	ttl := time.Duration(math.Ceil(float64(need)/(1-d.Factor)/float64(time.Millisecond))) * time.Millisecond
	for validity(d, ttl) < time.Millisecond { // rounding of the division above
		ttl += time.Millisecond
	}
	return ttl
}

// wholeMillis returns d as the nodes will count it.
func wholeMillis(d time.Duration) time.Duration {
	return time.Duration(protocol.Millis(d)) * time.Millisecond
}
