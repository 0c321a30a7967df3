package redlock

import (
	"context"
	"slices"

	"github.com/redlock/redlock/internal/lease"
)

// RLock waits until it has the resource for reading. Any number of callers may read at the same time, in all processes. While one of them
// does, Lock waits, and while Lock has the resource, RLock waits. Readers that come after a waiting writer wait until it is done. RLock returns
// the same errors as Lock.
//
// A read lock cannot become an exclusive one: unlock it, lock again, and read the data again. Do not call RLock again for the same resource
// while you read: if a writer waits, neither of you goes on, as with sync.RWMutex. If you pass the lock's Context to such a call, you get
// ErrWithin, or the same lock (see WithNested).
//
// Do not change what the read lock protects: two readers may have the same fence. Calls of one pool that wait together share a lock on the
// nodes. They have the same token, and lose the lock together.
func (p *Pool) RLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.lock(ctx, []string{resource}, blocking, append(slices.Clip(opts), forReading))
}

// TryRLock is TryLock for a read lock. It returns ErrHeld also if a writer waits. Its other errors are those of TryLock.
func (p *Pool) TryRLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.lock(ctx, []string{resource}, nonBlocking, append(slices.Clip(opts), forReading))
}

// A read lock is an acquisition like any other, and the nodes keep a set of the readers' tokens. Readers of one pool that wait together need
// only one: the first of their line acquires it, and the others get further handles of it.

// readHandle returns the handle of a reader that has waited. a is the lock that it has won, or nil if it shares that of another call.
func (w *waitingCall) readHandle(a *lease.Acquisition) *Lock {
	if w.shared != nil {
		w.pool.report.acquired(w.shared, &w.lockCall)
		return w.shared
	}
	l := w.pool.newHandle(w.ctx, a, &w.lockCall)
	w.Won(a) // not before: the other readers of the line can only share a lock that has a handle
	return l
}

// Group implements waiting.Caller. Readers can share a lock if their settings are equal. A call shares none if its lock ends at a time of its
// own, or if it is fair: a writer may have come just before it.
func (w *waitingCall) Group() any {
	if w.Fair || w.IsLease() || w.MaxHold > 0 || w.MinHold > 0 {
		return w
	}
	return *w.Settings
}

// Share implements waiting.Caller. It gives the call a handle of the read lock that another call of its group has just won.
func (w *waitingCall) Share(won any) bool {
	if l := (&Lock{pool: w.pool, ctx: w.ctx}); l.handle.Share(won.(*lease.Acquisition), w.at) {
		w.shared = l
	}
	return w.shared != nil
}
