package redlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Lock is the handle of one lock. Its methods are safe for concurrent use. Once the lock is lost or unlocked, it stays so: to lock again,
// call Pool.Lock again. If you drop the handle without Unlock, the lock stays held until the pool is closed, because its work may go on. A
// warning tells you.
//
// The zero Lock holds nothing, and behaves like one that was unlocked. A mock gets a held one from redlocktest.HeldLock.
type Lock struct {
	acq *acquisition    // set by newLock, then read-only, like the fields below
	ctx context.Context // that the Lock call got
	*user

	// Guarded by acq.mu.
	live context.Context // nil until Context is called
}

var errZeroLock = fmt.Errorf("%w: a zero Lock holds nothing; take one from a Pool, or in a mock from redlocktest.HeldLock", ErrUnlocked)

// isZero returns whether no pool has made the handle.
func (l *Lock) isZero() bool { return l.acq == nil }

// newHandle makes the handle, and has the watchdog keep the lock.
func (p *Pool) newHandle(ctx context.Context, a *acquisition, req *request) *Lock {
	q := p.quorum
	a.mu.Lock()
	l := newLock(ctx, q, a, req.at)
	if a.minHold > 0 {
		a.tenure.keep = span{q.clock.Now(), a.minHold}
	}
	if a.longLease > 0 {
		a.tenure.term = span{a.began, a.longLease}
	}
	a.mu.Unlock()
	q.reportAcquired(l, req) // before the watchdog can tell how the lock ended
	q.watchdog.add(a)
	q.reportMargin(a)    // the votes may all have come before there was a lock to speak of
	if a.longLease > 0 { // only now: an attempt that fails must leave no long keys, and give none back to a handoff
		if _, err := q.awaitRenewal(ctx, q.startRenewal(a, a.ttl), q.stopping); err != nil {
			q.watchdog.retry(a)
		}
	}
	return l
}

// discardIfLost unlocks a new handle that is lost already, and returns whether it did. It is for calls that take time after the vote: for
// the second round of a long lease, or for the losers of a split vote.
func (l *Lock) discardIfLost() bool {
	lost := l.knownLoss() != nil
	if lost {
		_ = l.Unlock(l.ctx)
	}
	return lost
}

// Resources returns what the lock holds, sorted and without duplicates.
func (l *Lock) Resources() []string {
	if l.isZero() {
		return nil
	}
	return append([]string(nil), l.acq.resources()...)
}

// Reads returns whether it is a read lock, which other readers may hold at the same time.
func (l *Lock) Reads() bool { return !l.isZero() && l.acq.kind == shared }

// TTL returns for how long the lock is trusted without a renewal, before the drift allowance: its WithTTL, or a lease that is not renewed.
func (l *Lock) TTL() time.Duration {
	if l.isZero() {
		return 0
	}
	return l.acq.currentTerms().ttl
}

// Token returns the value that the nodes store for this lock: 128 random bits, when the acquire began (milliseconds since 1970, by the
// nodes' clocks) and the label, separated by spaces. The token of a read lock begins with &.
func (l *Lock) Token() string {
	if l.isZero() {
		return ""
	}
	return l.acq.token
}

// Fence returns a number that rises with every new owner of a resource, over all clients. It is never 0. Send it with each write. The store
// must refuse a write whose fence is lower than the highest fence that it has seen, in the same step as the write. Nothing else stops a
// process that was paused while it held the lock. A lock of several resources has one fence for all of them.
func (l *Lock) Fence() uint64 {
	if l.isZero() {
		return 0
	}
	return l.acq.fence
}

// Context returns a ctx with the values of the ctx that Lock got, but not its cancellation. It ends when the lock is lost or unlocked.
// context.Cause says which, as Err does. With WithGrace it ends before the deadline, while Err is still nil. FromContext finds the lock in it.
func (l *Lock) Context() context.Context {
	if l.isZero() {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errZeroLock)
		return ctx
	}
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if l.live == nil {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(l.ctx))
		l.live = l.in(ctx)
		l.bind(cancel)
	}
	return l.live
}

// Lost returns a channel that is closed when the lock is lost, at its deadline at the latest. It is never closed after Unlock or Pool.Close:
// work that has to stop then, too, watches Context.
func (l *Lock) Lost() <-chan struct{} {
	if l.isZero() {
		return nil
	}
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	if l.lost == nil {
		l.lost = make(chan struct{})
		if errors.Is(l.err, ErrLost) {
			close(l.lost)
		}
	}
	return l.lost
}

// Err returns nil while the lock is held. Afterwards it returns ErrUnlocked, or a *LostError that matches ErrLost and says why.
func (l *Lock) Err() error {
	if l.isZero() {
		return errZeroLock
	}
	l.q.checkDeadline(l.acq)
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	return l.err
}

// Valid returns whether the lock is held now. It reads the clock, so it is right even if the process was frozen until just now. But the
// process can be frozen right after the call, too: only the store that you write to can refuse a late write, see Fence.
func (l *Lock) Valid() bool { return l.Err() == nil }

// ValidUntil returns when the lock ends if it is not renewed before. If the lock is lost or unlocked, that time has passed. It is computed
// at each call, so a suspended machine does not make it later. It is at most a TTL away, also under a lease above the restart guard.
func (l *Lock) ValidUntil() time.Time {
	if l.isZero() {
		return time.Time{}
	}
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	at := time.Now()
	left := l.acq.remaining(l.q.clock.Now())
	if l.err != nil {
		left = min(left, 0)
	}
	if lost, ok := l.err.(*LostError); ok { // a minimum hold may go on
		left = min(left, lost.Deadline.Sub(at))
	}
	return at.Add(min(left, clock.Forever))
}

// Margin returns how many nodes may still forget the lock, unnoticed, before another client could get it: 0 if only a quorum holds it, 2 if
// all of five nodes do. Slots of a cluster that share a master count as one. It returns 0 once the lock is lost or unlocked.
func (l *Lock) Margin() int {
	if !l.Valid() {
		return 0
	}
	l.acq.mu.Lock()
	defer l.acq.mu.Unlock()
	q := l.q
	return margin(l.acq.holding(q.clock.Now(), q.voters.VotesApart), q.need, len(q.nodes))
}
