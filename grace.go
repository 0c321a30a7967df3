package redlock

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// WithGrace gives work time to stop: its ctx, and Lock.Context, end d before the lock's deadline, with a *LostError as the cause. That
// happens if renewals fail, or if WithLease or WithMaxHold is nearly over. A lock that is revoked or taken is lost at once, as without a grace.
//
// During the grace the lock stays valid, and is renewed until it is unlocked, but not past a lease or WithMaxHold. The ctx stays cancelled even
// if a renewal succeeds. If fn returns an error, Do joins it with the cause; nil stays nil if the lock has lasted.
//
// d is at most half the TTL, so that renewals come first, and less than a lease or WithMaxHold. Default 0, except for Lead.
func WithGrace(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) {
		if d < 0 || d > longest {
			o.fail("WithGrace(%v): a grace must be from 0 to a year", d)
		}
		o.grace = optional{d, true}
	})
}

// leaderGrace is the longest default grace of Lead.
const leaderGrace = 5 * time.Second

// graceFor returns the grace of a lock with these terms, or an error if it would leave no time to work.
func (o *lockOptions) graceFor(t *terms) (time.Duration, error) {
	limit, most := cmp.Or(t.maxHold, t.longLease, clock.Forever), longestGrace(t.ttl, t.validity)
	if t.fixed {
		limit, most = t.validity, clock.Forever
	}
	switch grace := o.grace.d; {
	case !o.grace.set && o.leads && !t.isLease():
		return min(t.ttl/3, limit/3, leaderGrace, most), nil
	case grace >= limit:
		return 0, usageError("WithGrace(%v) leaves no time to work, for WithLease or WithMaxHold ends the lock after %v: shorten the grace, or raise "+
			"that limit", grace, limit)
	case grace > most:
		return 0, usageError("WithGrace(%v) is too long for a TTL of %v, because the work would be stopped before the lock is renewed: set at most %v, "+
			"or raise WithTTL, which WithRestartGuard limits", grace, t.ttl, most)
	}
	return o.grace.d, nil
}

// graceIn returns how long until the grace begins; clock.Forever if none is to come. a.mu must be held.
func (a *acquisition) graceIn(now clock.Instant) time.Duration {
	if a.grace == 0 || a.phase != held || a.users == nil || a.graceCause != nil {
		return clock.Forever
	}
	return min(a.remaining(now)-a.grace, clock.Forever)
}

// beginGrace ends the ctx of each handle, but not the handle. a.mu must be held.
func (a *acquisition) beginGrace(now clock.Instant, c clock.Clock) {
	a.graceCause = a.expiryError(now, c)
	a.graceCause.ahead = true
	for u := a.users; u != nil; u = u.next {
		u.graced = u.err == nil
		if u.cancel != nil {
			u.cancel(a.graceCause)
		}
	}
}

// graceError returns the cause of the handle's ctx if a grace has ended that, and otherwise nil.
func (l *Lock) graceError() error {
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if !l.graced {
		return nil
	}
	return l.acq.graceCause
}
