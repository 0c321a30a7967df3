// Package redlock provides distributed locks on a quorum of independent Redis servers (the Redlock
// algorithm), with automatic renewal and fencing tokens. Locking goes on while a minority of these
// nodes is down.
//
//	err = pool.Do(ctx, "invoice:42", func(ctx context.Context) error {
//		fmt.Println("issuing") // pass ctx to all protected work: it ends if the lock is lost
//		return nil
//	}, redlock.WithMaxWait(10*time.Second), redlock.WithMaxHold(time.Minute))
//
// Create one [Pool] per process with [Open] or [New], and end it with [Pool.Shutdown] or
// [Pool.Close]. [Pool.Do] runs a function under a lock; [Pool.Lock] and [Pool.TryLock] return a
// [Lock] that you unlock yourself.
//
// There are also multi-key locks ([Pool.MultiDo]), read-write locks ([Pool.RLock]), semaphores
// ([WithPermits]), reentrant locks ([WithNested]), fair locks ([WithFair]), leader election
// ([Pool.Lead]), jobs that run once ([WithOnce]) and handoff between processes ([Lock.Handoff]).
//
// This page is the reference. The manual has a [tutorial], [patterns] for each task, and the
// [guarantees and their assumptions].
//
// # One server or a quorum
//
// On one Redis that you already have, pass [WithBestEffort]. The pool then needs no set-up, and
// locks whenever the server answers. As with other Redis lock libraries, a restart, failover or
// eviction can then give a lock two owners.
//
// Without WithBestEffort, these faults give no lock a second owner: a node that may have forgotten
// a lock has no vote until the lock must have expired (see [WithRestartGuard]). With three or five
// nodes, the others go on granting locks during this restart delay. New servers look like servers
// that have lost their data, so their first lock also waits for the restart delay, unless you run
// "redlock init", or redlocktest.Init in tests.
//
// One key prefix on one list of nodes is called a keyspace. All of its clients need the same
// settings, so either all use best effort or none.
//
// # Payments
//
// A lock alone does not make a payment safe. The [example service] adds these:
//
//   - [WithMaxWait], so that a busy account is refused in time, and a limit for the work, such as
//     [WithMaxHold].
//   - Package [github.com/redlock/redlock/fencesql], so that the database rejects a process
//     that was paused and has lost its lock.
//   - An idempotency key, stored with the payment, so that the payment can be retried after any
//     error.
//
// # Lock loss
//
// The pool renews a lock in the background. If no majority confirms a renewal in time, the lock
// ends at [Lock.ValidUntil], before another client can own the resource. [Lock.Valid] is false from
// then on. [Lock.Context] and [Lock.Lost] fire at that moment, or when a paused process resumes.
// [WithGrace] ends the context earlier, to give the work time to stop.
//
// No lock can stop a process that is paused between its last check and its write. Have the store
// check the fencing token, [Lock.Fence].
//
// # Errors
//
// An error says whether your work began:
//
//   - [ErrHeld], [ErrNoQuorum], [ErrTooManyWaiters]: not begun. You can retry.
//   - [ErrWithin], [ErrSettings] (which also matches ErrNoQuorum), [ErrClosed]: not begun, and a
//     retry fails again.
//   - [ErrHandoffSpent]: not begun in this call. Lock the resource, and check whether the work was
//     done.
//   - [ErrLost]: possibly begun. Check what was done before you retry.
//   - [ErrNotReleased], from [Lock.Unlock] only: the work is done. Others may have to wait until
//     the lock expires.
//
// A [QuorumError] names the holder, or each node's reason. A [LostError] has the cause of a loss.
//
// [tutorial]: https://github.com/redlock/redlock/blob/main/docs/tutorial.md
// [patterns]: https://github.com/redlock/redlock/blob/main/docs/patterns.md
// [guarantees and their assumptions]: https://github.com/redlock/redlock/blob/main/docs/safety.md
// [example service]: https://github.com/redlock/redlock/blob/main/examples/payments/README.md
package redlock
