package redlock

import (
	"cmp"
	"math"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// The validity of a lock:
//
//	start                          now                        deadline          start + TTL
//	  |------- elapsed -------------|------- remaining ----------|--- allowance ---|
//	  |                                                          |                 the first node may forget the key
//	  read before the first byte leaves                          validity = TTL - allowance
//
// A node expires a key one TTL after setting it, by the node's own clock, and another client may
// then get the lock. We must stop relying on the lock earlier, without knowing when any node began
// to count.
//
// So start is read on our clock before the first request leaves (nodeRequest.Sending), and thus
// before any node can have set the key. Only durations are compared, so the clocks need not agree
// on the time of day. The drift allowance covers differences in their rates (see WithDrift), and
// the tick by which a coarse clock may understate the elapsed time. What remains is
// TTL - elapsed - drift, and an acquire fails unless that is positive.
//
// When a majority confirms a renewal, start moves to the moment the renewal was sent. WithMaxHold
// can only end a lock earlier, so it can safely count from the grant instead.
//
// This file computes the validity, once for each call. The lock's lease.Acquisition keeps start,
// and subtracts the elapsed time.

// validity returns how long after start the owner may rely on a lock with this TTL. Zero or less
// means not at all.
func validity(d clock.Drift, ttl time.Duration) time.Duration {
	return ttl - d.Allowance(ttl)
}

// terms computes the TTL, validity and time limits of a lock with options l. No TTL may exceed the
// restart guard (rule 1 of the safety page), because a node that has forgotten its keys is kept
// from voting only for that long.
func (o *poolOptions) terms(l *lockOptions) (lease.Terms, error) {
	t := lease.Terms{TTL: wholeMillis(cmp.Or(l.ttl, defaultTTL)), MaxHold: l.maxHold}
	if l.lease > 0 {
		t = leaseTerms(l.lease, min(t.TTL, cmp.Or(o.guard, t.TTL)), o.guard, o.drift)
	}
	if o.mode == voters.Guarded && t.TTL > o.guard {
		return t, usageError("a TTL of %v is more than the restart guard: set WithTTL(%v) or less. That does not limit the work, as a held lock is renewed",
			t.TTL, o.guard)
	}
	if t.Validity = validity(o.drift, t.TTL); t.Validity < time.Millisecond {
		return t, usageError("a TTL of %v leaves nothing after the drift allowance of %v; the smallest that works is %v",
			t.TTL, o.drift.Allowance(t.TTL), smallestTTL(o.drift))
	}
	return t, nil
}

// smallestTTL returns the shortest TTL, in whole milliseconds, whose validity is at least a
// millisecond.
func smallestTTL(d clock.Drift) time.Duration {
	need := time.Millisecond + d.Allowance(0)
	ttl := time.Duration(math.Ceil(float64(need)/(1-d.Factor)/float64(time.Millisecond))) * time.Millisecond
	for validity(d, ttl) < time.Millisecond { // the division above may have rounded down
		ttl += time.Millisecond
	}
	return ttl
}

// wholeMillis rounds d up to whole milliseconds, the unit of the nodes.
func wholeMillis(d time.Duration) time.Duration {
	return time.Duration(protocol.Millis(d)) * time.Millisecond
}
