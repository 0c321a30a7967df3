package redlock

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// terms say for how long a lease lasts.
type terms struct {
	ttl       time.Duration
	validity  time.Duration // ttl less the drift allowance
	maxHold   time.Duration // 0: no limit
	fixed     bool          // the watchdog does not renew it, see WithLease
	longLease time.Duration // a lease above the restart guard, which the watchdog confirms; 0: none

	confirmedFor time.Duration // of a lease: its TTL whenever it is above the restart guard
}

// leaseTerms returns the terms of WithLease(d).
func leaseTerms(d, confirmedFor, guard time.Duration, drift clock.Drift) terms {
	t := terms{ttl: wholeMillis(d), fixed: true, confirmedFor: confirmedFor}
	if guard > 0 && d > guard {
		t.ttl, t.fixed, t.longLease = confirmedFor, false, d
	}
	t.validity = validity(drift, t.ttl)
	return t
}

// life returns the expiry that Extend gives the keys.
func (t *terms) life() time.Duration { return max(t.ttl, t.longLease) }

// isLease returns whether the lock was taken with WithLease.
func (t *terms) isLease() bool { return t.fixed || t.longLease > 0 }

// lease is one token, what each node said about it, and until when that proves ownership. It is the same for every kind of lock, and
// knows nothing of handles, queues and handoffs. clockdrift.go computes its deadline, and fence.go its fence.
type lease struct {
	*terms        // read-only. ExtendFor replaces the pointer under the mutexes of the acquisition and the watchdog, so either guards it
	token  string // read-only

	fence uint64 // the proposal, 0 for none; set to what K nodes carry before the lock is held, then read-only

	// Guarded by the acquisition's mu, which all methods need.
	began       clock.Instant // read before the first request left; the earliest moment at which a node may count from
	confirmedAt clock.Instant // the deadline is validity later
	refilledAt  clock.Mono    // when the last renewal began that set a missing key again
	grants      []grant       // by node
	tenure      *tenure       // nil if its keys simply last for a TTL; see hold.go
}

// holding counts the voting nodes that hold our keys at now.
func (l *lease) holding(now clock.Instant, votes func(i int) bool) int {
	g := 0
	for i, s := range l.grants {
		if s.holds() && clock.Elapsed(s.confirmedAt, now) < l.ttl && votes(i) {
			g++
		}
	}
	return g
}

// margin returns how many of the g nodes that hold a lock may forget it, unnoticed, before another client could get need grants from n
// nodes.
func margin(g, need, n int) int {
	return max(0, g+need-n-1)
}
