package redlock

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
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

// validity returns how long after its start a lock with this TTL proves ownership. Zero or less means never.
func validity(d clock.Drift, ttl time.Duration) time.Duration {
	return ttl - d.Allowance(ttl)
}

// remaining returns how much of a validity is left at now. Zero or less means nothing.
func remaining(validity time.Duration, start, now clock.Instant) time.Duration {
	return validity - clock.Elapsed(start, now)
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

// longestGrace returns the most that WithGrace may be for a lock that is renewed after a third of its TTL. That renewal must have time to succeed
// before the grace begins, also if the drift allowance is large.
func longestGrace(ttl, validity time.Duration) time.Duration {
	return max(0, min(ttl/2, (validity-ttl/3)/5*4))
}

// millis returns d in milliseconds as the nodes count them, rounded up. A key may live longer than we think, but never shorter.
func millis(d time.Duration) int64 {
	ms := d / time.Millisecond
	if d%time.Millisecond > 0 {
		ms++
	}
	return int64(ms)
}

// wholeMillis returns d as the nodes will count it.
func wholeMillis(d time.Duration) time.Duration {
	return time.Duration(millis(d)) * time.Millisecond
}

// span is a length of time from an instant. Like a key's expiry, it runs on while this machine is suspended.
type span struct {
	from   clock.Instant
	length time.Duration
}

func (s span) isSet() bool { return s.length > 0 }

// left returns zero or less if the span is over, or not set.
func (s span) left(now clock.Instant) time.Duration {
	if !s.isSet() {
		return 0
	}
	return remaining(s.length, s.from, now)
}

// remaining returns for how long the lease lasts without another renewal. Zero or less means that it is over.
func (l *lease) remaining(now clock.Instant) time.Duration {
	if l.hold() != holdNotBegun {
		return l.term().left(now)
	}
	return l.proven(now)
}

// proven returns for how long the lease still proves ownership.
func (l *lease) proven(now clock.Instant) time.Duration {
	left := remaining(l.validity, l.confirmedAt, now)
	if l.term().isSet() {
		left = min(left, l.term().left(now))
	}
	if l.maxHold > 0 {
		left = min(left, remaining(l.maxHold, l.began, now))
	}
	return left
}

// moveDeadline moves the deadline after a renewal. A majority must have confirmed the lock, so the majority-th latest confirmation counts.
// The deadline moves only forward, and not at all once it has passed. now is called only if there is something to move.
func (l *lease) moveDeadline(majority int, now func() clock.Instant) {
	var buf [16]clock.Instant
	confirmed := buf[:0]
	for _, s := range l.grants {
		if s.keys == keysConfirmed {
			confirmed = append(confirmed, s.confirmedAt)
		}
	}
	if len(confirmed) < majority {
		return
	}
	slices.SortFunc(confirmed, func(a, b clock.Instant) int { return cmp.Compare(b.Mono, a.Mono) })
	if at := confirmed[majority-1]; at.Mono > l.confirmedAt.Mono && l.remaining(now()) > 0 {
		l.confirmedAt = at
	}
}

// expiryError returns why a lock is lost at its deadline, which may be ahead. a.mu must be held.
func (a *acquisition) expiryError(now clock.Instant, c clock.Clock) *LostError {
	byMaxHold := a.maxHold > 0 && remaining(a.maxHold, a.began, now) <= remaining(a.validity, a.confirmedAt, now)
	switch {
	case byMaxHold:
		return a.lostError(LossMaxHold, nil, c)
	case a.fixed, a.term().isSet() && a.term().left(now) <= max(0, a.remaining(now)):
		return a.lostError(LossLease, nil, c)
	}
	return a.lostError(LossSilence, a.notRenewedBy(), c)
}
