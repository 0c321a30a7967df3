package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Extend gives the lock a full TTL (or lease) from now, but not past WithMaxHold. It takes one round trip, or a few node timeouts if
// nodes are silent, or until ctx ends. If it fails, the deadline is no earlier than before. It returns ErrNotExtended while the lock is
// still held, joined with ctx's error if ctx ended the call, and otherwise ErrLost or ErrUnlocked.
func (l *Lock) Extend(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if err := l.Err(); err != nil {
		return err
	}
	return l.extend(ctx, l.q.newRenewal(l.acq, l.acq.currentTerms().life()))
}

// ExtendFor makes a lease last for d from now, which may be longer or shorter than what is left of it. d replaces the lock's WithLease, also
// for later calls of Extend; above the restart guard it is confirmed in the background, as described there. ExtendFor takes as long as
// Extend, and returns the same errors. After ErrNotExtended, count only on ValidUntil, and call again for more.
//
// If d shortens the lease, the deadline falls before any node is asked, and stays there even if the call fails. A node that has not answered
// such a call may still apply it for some seconds, and cannot confirm a longer lease meanwhile.
//
// ExtendFor refuses a lock without WithLease, and a d that does not exceed WithGrace or the rest of WithMinHold. Then nothing changes.
func (l *Lock) ExtendFor(ctx context.Context, d time.Duration) error {
	switch {
	case ctx == nil:
		return errNilContext
	case d <= 0 || d > longest:
		return usageError("ExtendFor(%v): a lease must be positive, and at most a year; to end it now, call Unlock", d)
	}
	if err := l.Err(); err != nil {
		return err
	}
	r, err := l.resize(d)
	if r == nil {
		return cmp.Or(l.Err(), err)
	}
	l.q.watchdog.schedule(l.acq)
	return l.extend(ctx, r)
}

// resize makes d the lock's lease, and returns the round that asks the nodes for it. There is none if d is refused or the lock has ended.
func (l *Lock) resize(d time.Duration) (*round, error) {
	q, a := l.q, l.acq
	a.mu.Lock()
	defer a.mu.Unlock()
	now := q.clock.Now()
	if l.err != nil || a.remaining(now) <= 0 {
		return nil, ErrNotExtended
	}
	t := leaseTerms(d, a.confirmedFor, q.voters.Guard, q.voters.Drift)
	if !t.fixed && t.ttl < a.ttl { // asking for more must not cost validity
		t.ttl, t.validity = a.ttl, a.validity
	}
	switch lasts, hold := cmp.Or(t.longLease, t.validity), a.keep().left(now); {
	case !a.isLease():
		return nil, usageError("ExtendFor(%v): this lock has no lease, and is renewed while it is held; to choose its end, take it with WithLease", d)
	case lasts < time.Millisecond:
		return nil, usageError("ExtendFor(%v) leaves nothing after the drift allowance; the smallest that works is %v", d, smallestTTL(q.voters.Drift))
	case lasts <= a.grace:
		return nil, usageError("ExtendFor(%v) leaves no time to work before WithGrace(%v) begins: choose a longer lease", d, a.grace)
	case lasts < hold:
		return nil, usageError("ExtendFor(%v) would end the lease within WithMinHold, of which %v are left: choose a longer lease", d, hold.Round(time.Millisecond))
	case !t.fixed && a.grace > longestGrace(t.ttl, t.validity):
		return nil, usageError("ExtendFor(%v) is above the restart guard, where a lease is trusted for %v at a time. WithGrace(%v) is too long for that: "+
			"extend by at most %v, or take the lock with a shorter grace", d, t.ttl, a.grace, q.voters.Guard)
	}
	q.watchdog.mu.Lock() // see lease.terms
	a.changeTerms(&t, now)
	q.watchdog.mu.Unlock()
	r := q.newRound(renewing, a, t.life())
	if s := a.resized(); r.TTL < s.longest {
		r.Op, r.Serial = protocol.Shorten, s.noteCut(r.TTL, a.grants)
	}
	return r, nil
}

// extend sends a renewal for a full TTL or lease, and waits for its verdict.
func (l *Lock) extend(ctx context.Context, r *round) error {
	r.done = make(chan struct{})
	r.ask(nil)
	_, err := l.q.awaitRenewal(ctx, r, l.q.closing)
	if err == nil && l.acq.extendTerm(span{r.start, r.TTL}, l.q.clock) {
		return nil
	}
	return cmp.Or(l.Err(), err)
}

// extendTerm prolongs a long lease to an expiry that a majority has confirmed. It returns false if the lock has ended meanwhile.
func (a *acquisition) extendTerm(confirmed span, c clock.Clock) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := c.Now()
	if a.hold() != holdNotBegun || a.remaining(now) <= 0 {
		return false
	}
	confirmed.length = min(confirmed.length, a.longLease) // another call may have shortened it since
	if confirmed.left(now) > a.term().left(now) {
		a.tenure.term = confirmed
	}
	return true
}

// currentTerms returns the terms to a caller that does not hold a.mu.
func (a *acquisition) currentTerms() *terms {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.terms
}
