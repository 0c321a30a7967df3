package redlock

import (
	"context"
	"slices"

	"github.com/redlock/redlock/internal/lease"
)

// RLock waits for a read lock on the resource. Any number of callers may read at the same time,
// across all processes. Lock waits for readers, and RLock waits for a holder of Lock. Readers that
// arrive after a waiting writer wait until the writer is done. RLock returns the same errors as
// Lock.
//
// A read lock cannot be upgraded: unlock, call Lock, and read the data again. Do not call RLock
// again for the same resource while you read: if a writer is waiting, you deadlock, as with
// sync.RWMutex. If you pass the lock's Context to the second call, you get ErrWithin, or the same
// lock (see WithNested).
//
// Do not change what the read lock protects: two readers may have the same fencing token. Calls of
// one pool that wait together share a lock on the nodes. They have the same Lock.Token, and lose
// the lock together.
//
// Package fencesql refuses a read lock, because a reader's slow commit could land after the next
// writer has read. Its Store.Tx says how to use a shared lock of the database instead.
func (p *Pool) RLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.lock(ctx, []string{resource}, blocking, optionsOfCall(append(slices.Clip(opts), forReading)))
}

// TryRLock is TryLock for a read lock. It also returns ErrHeld if a writer is waiting. The other
// errors are the same as for TryLock.
func (p *Pool) TryRLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.lock(ctx, []string{resource}, nonBlocking, optionsOfCall(append(slices.Clip(opts), forReading)))
}

// A read lock is an ordinary acquisition, and the nodes keep a set of the readers' tokens. Readers
// of one pool that wait together share an acquisition: the first asks the nodes, and each of the
// others gets its own *Lock for the result.

// readHandle returns the handle of a reader that has waited. a is the lock that the reader won, or
// nil if it shares another call's lock.
func (w *waitingCall) readHandle(a *lease.Acquisition) *Lock {
	if w.shared != nil {
		w.pool.report.acquired(w.shared, &w.lockCall)
		return w.shared
	}
	l := w.pool.newHandle(w.ctx, a, &w.lockCall)
	w.Won(a) // lets the other waiting readers share a, which must have a handle by now
	return l
}

// Group implements waiting.Caller. Waiting readers can share one lock if Group returns equal
// settings. A call returns itself, and so never shares, if its lock has its own end time, or with
// WithFair: sharing could overtake a writer that arrived just ahead of it.
func (w *waitingCall) Group() any {
	if w.Fair || w.IsLease() || w.MaxHold > 0 || w.MinHold > 0 {
		return w
	}
	return *w.Settings
}

// Share implements waiting.Caller. It gives the call a handle of the read lock that a call with the
// same Group has just won. It returns false if that lock, or the call's ctx, has ended.
func (w *waitingCall) Share(won any) bool {
	if l := (&Lock{pool: w.pool, ctx: w.ctx}); w.ctx.Err() == nil && l.handle.Share(won.(*lease.Acquisition), w.at) {
		w.shared = l
	}
	return w.shared != nil
}
