// Package redlock locks resources across independent Redis servers. A client owns a lock if a majority of the servers grants it, so
// locks survive the failure of a minority.
//
//	pool, err := redlock.Open([]string{"redis://10.0.0.1:6379", "redis://10.0.0.2:6379", "redis://10.0.0.3:6379"})
//	...
//	err = pool.Do(ctx, "account:42", func(ctx context.Context) error {
//		return transfer(ctx) // ctx ends if the lock is lost
//	})
//
// Make one [Pool] for each process with [Open] or [New], and end it with [Pool.Shutdown] or [Pool.Close].
//
// [Pool.Do] runs a function under a lock. [Pool.Lock] and
// [Pool.TryLock] return a [Lock], which you unlock yourself. [Pool.MultiLock] takes several resources or none. [Pool.Lead] runs a function in
// one process of several.
//
// # New servers
//
// New servers grant the first lock after 45 seconds. Nobody can tell a new server from one that has lost its data, and such a server may have
// forgotten a lock that is still held. If nothing can be held yet, the command "redlock init" ends the wait; in tests, redlocktest.Init
// does. See [WithRestartGuard].
//
// # A lock can be lost
//
// A lock is a lease. The pool renews it in the background for as long as you hold it. If no majority confirms it in time, the lock ends at its
// deadline, [Lock.ValidUntil]. That is before another client can own the resource. [Lock.Valid] returns false from then on. [Lock.Context] and
// [Lock.Lost] end at that moment; if this process was frozen then, they end as soon as it runs again.
//
// No lock service can stop a process that is paused between its last check and its write. Let the store refuse that write: each lock has a
// number that is higher than those of all earlier owners, see [Lock.Fence].
//
// # Errors
//
// An error says whether your work was done:
//
//   - [ErrHeld], [ErrNoQuorum], [ErrTooManyWaiters] and [ErrClosed]: it was not begun. You can retry.
//   - [ErrWithin]: it was not begun, and would wait for itself.
//   - [ErrHandoffSpent]: not by this call. Lock the resource, and look whether it was done.
//   - [ErrLost]: it was begun, and the lock was lost. Check what was done before you retry.
//   - [ErrNotReleased]: it was done. Others may have to wait until the lock has expired. Only [Lock.Unlock] returns this.
//
// A [QuorumError] says who holds the resource, or why each server did not grant it. A [LostError] says why a lock was lost.
package redlock
