// Package redlock provides distributed locks on a quorum of independent Redis servers (the Redlock algorithm), with automatic renewal and
// fencing tokens. Locking goes on while a minority of these nodes is down.
//
//	err = pool.Do(ctx, "search-index", func(ctx context.Context) error {
//		fmt.Println("rebuilding") // pass ctx to all that the lock protects: it ends if the lock is lost
//		return nil
//	}, redlock.WithMaxWait(10*time.Second), redlock.WithRunToCompletion(), redlock.WithMaxHold(time.Minute))
//
// Create one [Pool] per process with [Open] or [New], and end it with [Pool.Shutdown] or [Pool.Close].
//
// [Pool.Do] runs a function under a lock; [Pool.Lock] and [Pool.TryLock] return a [Lock] that you unlock yourself. There are also multi-key
// locks ([Pool.MultiDo]), read-write locks ([Pool.RLock]), reentrant locks ([WithNested]), fair locks ([WithFair]), leader election
// ([Pool.Lead]), jobs that run once ([WithOnce]) and handoff between processes ([Lock.Handoff]).
//
// # Payments
//
// A lock alone does not make a payment safe. The README's example, and the service in examples/payments, add these:
//
//   - [WithRunToCompletion], so that a caller who hangs up does not cut a commit short, and [WithMaxHold] to limit the work instead.
//   - [WithMaxWait], so that a busy account is refused in time.
//   - Package [github.com/redlock/redlock/fencesql], so that the database rejects a process that was paused and has lost its lock.
//   - An idempotency key, stored with the payment, so that it can be retried after any error.
//
// # New servers
//
// New servers grant their first lock after 45 seconds, because they look like servers that have lost their data and forgotten a held lock.
// The wait applies to each keyspace: a set of nodes together with a key prefix. The command "redlock init" skips it; in tests,
// redlocktest.Init does. See [WithRestartGuard].
//
// # Lock loss
//
// A lock is a lease that the pool renews in the background. If no majority confirms it in time, it ends at [Lock.ValidUntil], before another
// client can own the resource. [Lock.Valid] is false from then on. [Lock.Context] and [Lock.Lost] fire at that moment, or when a paused
// process resumes. [WithGrace] ends the context earlier, to give the work time to stop.
//
// No lock can stop a process that is paused between its last check and its write. Have the store check the fencing token, [Lock.Fence].
//
// # Errors
//
// An error says whether your work began:
//
//   - [ErrHeld], [ErrNoQuorum], [ErrTooManyWaiters]: it did not. You can retry.
//   - [ErrWithin] (which also matches ErrHeld), [ErrSettings] (also ErrNoQuorum), [ErrClosed]: it did not, and a retry fails again.
//   - [ErrHandoffSpent]: not in this call. Lock the resource, and check whether it was done.
//   - [ErrLost]: it may have. Check what was done before you retry.
//   - [ErrNotReleased], from [Lock.Unlock] only: it is done. Others may have to wait until the lock expires.
//
// A [QuorumError] names the holder, or each node's reason. A [LostError] has the cause of a loss.
package redlock
