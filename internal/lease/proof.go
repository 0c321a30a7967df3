package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// proof records what each node has said about one token, and how long those answers prove
// ownership. It knows nothing of handles, queues and rounds.
type proof struct {
	*Terms                    // read-only; ExtendFor replaces the pointer
	began       clock.Instant // when the first request left; reset by Take and by Handle.Open
	confirmedAt clock.Instant // start of the validity: no node counts the TTL from earlier
	refilledAt  clock.Mono    // start of the last renewal that refilled a missing key
	grants      []grant       // by node
	long        *longKeys     // nil if the keys simply last for a TTL
}

// remaining returns how long the lock lasts without another renewal; zero or less if it is over.
// Once only a minimum hold is left, no caller relies on the lock, so it lasts until the end of the
// hold, confirmed or not.
func (p *proof) remaining(now clock.Instant) time.Duration {
	if p.hold() != holdNotBegun {
		return p.lifetime().left(now)
	}
	return p.proven(now)
}

// proven returns how long ownership is still proven: the rest of the validity, unless a long lease
// or WithMaxHold ends first.
func (p *proof) proven(now clock.Instant) time.Duration {
	left := p.validityLeft(now)
	if p.lifetime().isSet() {
		left = min(left, p.lifetime().left(now))
	}
	if p.MaxHold > 0 {
		left = min(left, remaining(p.MaxHold, p.began, now))
	}
	return left
}

// validityLeft returns the validity less the time since the last confirmation. Nothing else limits
// an acquire.
func (p *proof) validityLeft(now clock.Instant) time.Duration {
	return remaining(p.Validity, p.confirmedAt, now)
}

// moveDeadline moves the deadline forward after a renewal. A majority must have confirmed the lock,
// so the majority-th latest confirmation counts. A deadline that has passed does not move, because
// a caller may have been told that the lock is lost. readClock is called only if a majority has
// confirmed.
func (p *proof) moveDeadline(majority int, readClock func() clock.Instant) {
	var buf [16]clock.Instant
	confirmed := buf[:0]
	for _, s := range p.grants {
		if s.keys == keysConfirmed {
			confirmed = append(confirmed, s.confirmedAt)
		}
	}
	if len(confirmed) < majority {
		return
	}
	// Compare by both clocks: either alone would misorder instants that were backdated across a
	// suspend.
	now := readClock()
	byAge := func(a, b clock.Instant) int { return cmp.Compare(clock.Elapsed(a, now), clock.Elapsed(b, now)) }
	slices.SortFunc(confirmed, byAge)
	if at := clock.Earliest(confirmed[:majority]...); byAge(at, p.confirmedAt) < 0 && p.remaining(now) > 0 {
		p.confirmedAt = at
	}
}

// expiryReason returns which limit sets the deadline, as the reason for a loss at that time. The
// deadline may still be ahead, as when the grace begins.
func (p *proof) expiryReason(now clock.Instant) Reason {
	switch {
	case p.MaxHold > 0 && remaining(p.MaxHold, p.began, now) <= p.validityLeft(now):
		return MaxHold
	case p.Fixed, p.lifetime().isSet() && p.lifetime().left(now) <= max(0, p.remaining(now)):
		return LeaseOver
	}
	return Silence
}

// lifeLeft returns the time until WithLease or WithMaxHold ends the lock, however often it is
// renewed; clock.Forever if it has neither.
func (p *proof) lifeLeft(now clock.Instant) time.Duration {
	limit := clock.Forever
	if p.Fixed {
		limit = p.remaining(now)
	}
	if p.LongLease > 0 {
		limit = min(limit, p.lifetime().left(now))
	}
	if p.MaxHold > 0 {
		limit = min(limit, remaining(p.MaxHold, p.began, now))
	}
	return limit
}

// holding counts the nodes that hold our keys at now, and for which votes is true.
func (p *proof) holding(now clock.Instant, votes func(i int) bool) int {
	g := 0
	for i, s := range p.grants {
		if s.holds() && clock.Elapsed(s.confirmedAt, now) < p.TTL && votes(i) {
			g++
		}
	}
	return g
}

// remaining returns how much of a validity is left at now; zero or less if none.
func remaining(validity time.Duration, start, now clock.Instant) time.Duration {
	return validity - clock.Elapsed(start, now)
}

// Span is a length of time from an instant. Like a key's expiry, it runs on while this machine is
// suspended.
type Span struct {
	From   clock.Instant
	Length time.Duration
}

func (s Span) isSet() bool { return s.Length > 0 }

// left returns the rest of the span; zero or less if it is over or not set.
func (s Span) left(now clock.Instant) time.Duration {
	if !s.isSet() {
		return 0
	}
	return remaining(s.Length, s.From, now)
}
