package redlock

import (
	"context"
	"errors"
	"weak"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/site"
)

// user is what an acquisition knows of one of its handles. It must not point to the Lock: otherwise nobody could see that the caller has
// dropped it. The acquisition's mu guards it.
type user struct {
	q *quorum // set by newLock, then read-only

	next   *user
	at     site.Line               // the line of code that took the lock; 0: unknown
	handle *Lock                   // until the first renewal: short locks need no weak pointer
	weak   weak.Pointer[Lock]      // the handle from then on
	err    error                   // why the handle ended; nil while it holds the lock
	cancel context.CancelCauseFunc // ends Context, and the ctx of Pool.Do's function; nil while there is neither
	lost   chan struct{}           // nil until Lost is called

	// A handle that has ended keeps the keys until it leaves.
	running int32 // functions of Do and Lead under way
	retired bool  // the last of them unlocks
	left    bool
	graced  bool  // the lock's grace began before the handle ended
	loss    error // why the lock was lost before the handle left. Unlike err, it may be found after the handle has ended
}

// newLock adds a handle to an acquisition. at is the line of code that takes it. a.mu must be held.
func newLock(ctx context.Context, q *quorum, a *acquisition, at site.Line) *Lock {
	l := &Lock{acq: a, ctx: ctx, user: &user{q: q, next: a.users, at: at, graced: a.graceCause != nil}}
	q.inUse.add()
	l.handle, a.users = l, l.user
	return l
}

// end tells the handle's caller that the lock has ended, unless it was told before. The acquisition's mu must be held: nobody finds a handle
// that has ended and a ctx that has not.
func (u *user) end(err error) {
	if u.err != nil {
		return
	}
	u.err = err
	if u.cancel != nil {
		u.cancel(err)
	}
	if u.lost != nil && errors.Is(err, ErrLost) {
		close(u.lost)
	}
}

// bind has a ctx end when the handle does, or its grace begins. The acquisition's mu must be held.
func (l *Lock) bind(cancel context.CancelCauseFunc) {
	switch other := l.cancel; {
	case l.graced:
		cancel(l.acq.graceCause)
	case l.err != nil:
		cancel(l.err)
	case other == nil:
		l.cancel = cancel
	default:
		l.cancel = func(cause error) { other(cause); cancel(cause) }
	}
}

// leave ends a handle, which keeps the keys no longer. It returns false if it has left before. a.mu must be held.
func (a *acquisition) leave(u *user, err error) bool {
	if u.left {
		return false
	}
	at := &a.users
	for *at != u {
		at = &(*at).next
	}
	u.end(err)
	u.q.inUse.done()
	*at, u.next, u.left = u.next, nil, true
	return true
}

// isWanted returns whether the lock has a handle, or its minimum hold is not over. a.mu must be held.
func (a *acquisition) isWanted(now clock.Instant) bool {
	return a.users != nil || a.keep().left(now) > 0
}

// isKept returns whether the keys must not be released yet. a.mu must be held.
func (a *acquisition) isKept(now clock.Instant) bool {
	if a.phase == draining {
		return a.users != nil && a.keptFor(now) > 0
	}
	return a.phase == held && (a.isWanted(now) || a.isJudging())
}

// releaseUnkept releases a lock in the background once nothing keeps it. It returns false if something does.
func (q *quorum) releaseUnkept(a *acquisition) bool {
	q.unlocking.RLock()
	defer q.unlocking.RUnlock()
	a.mu.Lock()
	if a.isKept(q.clock.Now()) {
		a.mu.Unlock()
		return false
	}
	wasHeld := a.phase == held
	ended, ev := a.end(ErrUnlocked), q.newEvent(evReleased, a)
	a.mu.Unlock()
	if ended {
		q.startRelease(a, nil)
	}
	if wasHeld && a.reportsItsEnd() {
		q.reportReleased(ev)
	}
	return true
}

// warnIfDropped warns of a lock that is held although its handle is gone: once, and from then on once for each line of code that takes such
// locks. The lock is still renewed, because the work that it protects may go on without the handle.
func (q *quorum) warnIfDropped(a *acquisition) {
	if a.currentTerms().isLease() { // it ends by itself
		return
	}
	a.mu.Lock()
	var dropped *user
	for u := a.users; u != nil; u = u.next {
		if u.handle != nil {
			u.handle, u.weak = nil, weak.Make(u.handle)
		}
		if u.weak.Value() == nil {
			dropped = u
		}
	}
	a.mu.Unlock()
	if dropped == nil {
		return
	}
	q.watchdog.dropped.Store(true)
	at := ""
	if dropped.at != 0 {
		at = ", taken at " + dropped.at.String() + ","
	}
	q.events.warnOnce("dropped"+at, Event{Resources: a.resources(), Label: a.label, Err: usageError("the lock on %s%s is held, but its "+
		"handle is gone, so nobody can unlock it: it is renewed until the pool is closed. Unlock it when the work is done, best with defer; to "+
		"hold it for good, keep the handle", reason.Names(a.resources()), at)})
}
