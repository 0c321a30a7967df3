package redlock

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/lease"
)

// Lock is the handle of one lock. Its methods are safe for concurrent use. Once the lock is lost or unlocked, it stays so: to lock again,
// call Pool.Lock again. If you drop the handle without Unlock, the lock stays held until the pool is closed, because its work may go on. A
// warning tells you.
//
// The zero Lock and the nil handle of a failed call hold nothing, and behave like a lock that was
// unlocked. A mock gets a held one from redlocktest.HeldLock.
type Lock struct {
	pool   *Pool           // read-only once the caller has the handle, like ctx
	ctx    context.Context // that the acquiring call got; Do may add a promise
	handle lease.Handle
}

var errZeroLock = fmt.Errorf("%w: a zero Lock holds nothing; take one from a Pool, or in a mock from redlocktest.HeldLock", ErrUnlocked)

// isZero returns whether no pool has made the handle.
func (l *Lock) isZero() bool { return l == nil || l.pool == nil }

func (l *Lock) acquisition() *lease.Acquisition { return l.handle.Acquisition() }

// state returns the handle's state. It reads the clock first, so it does not depend on the watchdog being on time.
func (l *Lock) state() lease.HandleState {
	l.pool.checkDeadline(l.acquisition())
	return l.handle.State()
}

// Resources returns what the lock holds, sorted and without duplicates.
func (l *Lock) Resources() []string {
	if l.isZero() {
		return nil
	}
	return append([]string(nil), l.acquisition().Resources()...)
}

// Reads returns whether it is a read lock, which other readers may hold at the same time.
func (l *Lock) Reads() bool { return !l.isZero() && l.acquisition().Mode == lease.Shared }

// TTL returns for how long the lock is valid without a renewal, before the drift allowance is subtracted. That is usually the value of
// WithTTL. For a lease that is not renewed (see WithLease), it is the length of the lease.
func (l *Lock) TTL() time.Duration {
	if l.isZero() {
		return 0
	}
	return l.acquisition().Terms().TTL
}

// Token returns the value that the nodes store for this lock: 128 random bits, when the acquire began (milliseconds since 1970, by the
// nodes' clocks) and the label, separated by spaces. The token of a read lock begins with &.
func (l *Lock) Token() string {
	if l.isZero() {
		return ""
	}
	return l.acquisition().Token
}

// Fence returns the fencing token, which rises with every new owner of a resource, over all clients. Send it with each write. The store must
// refuse a write whose token is lower than the highest that it has seen, in the same step as the write. Nothing else stops a process that was
// paused while it held the lock.
//
// A token is from 1 to 9e15, so it fits a JSON number. Renewals do not change it, and a lock of several resources has one for all of them.
func (l *Lock) Fence() uint64 {
	if l.isZero() {
		return 0
	}
	return l.acquisition().Fence()
}

// Context returns a context that ends when the lock is lost or unlocked. Pass it to the work that
// the lock protects. context.Cause says why it has ended, as [Lock.Err] does.
//
// It has the values of the ctx that [Pool.Lock] got, but not its deadline or cancellation.
// [FromContext] finds the lock in it. With [WithGrace] it ends before the lock does, while Err is
// still nil.
func (l *Lock) Context() context.Context {
	if l.isZero() {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errZeroLock)
		return ctx
	}
	return l.handle.Context(l.ctx, lockKey{}, l)
}

// Lost returns a channel that is closed when the lock is lost, at its deadline at the latest. It is never closed after Unlock or Pool.Close:
// work that has to stop then, too, watches Context.
func (l *Lock) Lost() <-chan struct{} {
	if l.isZero() {
		return nil
	}
	return l.handle.Lost()
}

// Err returns nil while the lock is held. Afterwards it returns ErrUnlocked, or a *LostError that matches ErrLost and says why.
func (l *Lock) Err() error {
	if l.isZero() {
		return errZeroLock
	}
	return l.state().Ended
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
	return l.handle.ValidUntil()
}

// Margin returns how many nodes may still forget the lock, unnoticed, before another client could get it: 0 if only a quorum holds it, 2 if
// all of five nodes do. Slots of a cluster that share a master count as one. It returns 0 once the lock is lost or unlocked.
func (l *Lock) Margin() int {
	if !l.Valid() {
		return 0
	}
	return l.acquisition().Snapshot().Margin
}

// Extend gives the lock a full TTL (or lease) from now, but not past WithMaxHold. Most locks do not need it, because the pool renews them.
// Use it to prolong a lock with WithLease, or to have the nodes confirm a lock now.
//
// It takes one round trip, or a few node timeouts if nodes are silent, or until ctx ends. If it fails, the deadline is no earlier than
// before. It returns ErrNotExtended while the lock is still held, joined with ctx's error if ctx ended the call, and otherwise ErrLost or
// ErrUnlocked.
func (l *Lock) Extend(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if err := l.Err(); err != nil {
		return err
	}
	return l.awaitExtension(ctx, l.pool.ask(l.acquisition().Renewal(lease.ToExtend)))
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
	e, err := l.handle.Resize(func(present *lease.Terms, hold time.Duration) (lease.Terms, error) {
		return resizedTerms(d, present, l.acquisition().Grace, hold, l.pool.voters.Guard, l.pool.voters.Drift)
	})
	if e.Send == nil {
		return cmp.Or(l.Err(), err, ErrNotExtended)
	}
	l.pool.carryOut(l.acquisition(), e)
	return l.awaitExtension(ctx, e.Send)
}

// awaitExtension waits for the verdict of a renewal for a full TTL or lease.
func (l *Lock) awaitExtension(ctx context.Context, r *lease.Round) error {
	err := l.pool.awaitRenewal(ctx, r, l.pool.life.Closing())
	if err == nil && r.ExtendLease() {
		return nil
	}
	return cmp.Or(l.Err(), err)
}

// ReserveFence makes every later owner of the lock's resources get a fencing token above f, so that this owner may write with f. Fence does
// not change. You need it only to move to other servers: a process that locks a resource on both the old and the new ones reserves the
// higher of its two tokens on both, as in the manual's [moving without stopping].
//
// If f is above Fence, it takes one round trip and fails as Extend does; then do not use f. It does not prolong a lease.
//
// A fencing token is a time, in microseconds since 1970. After a loss of data, only the nodes'
// clocks keep tokens rising. So ReserveFence refuses an f that is ahead of those clocks by more
// than half the restart guard, which is 15 s by default. Without a restart guard there is no such
// promise, and the limit is half a year.
//
// [moving without stopping]: https://github.com/redlock/redlock/blob/main/docs/operations.md#moving-without-stopping
func (l *Lock) ReserveFence(ctx context.Context, f uint64) error {
	if l.isZero() {
		return errZeroLock
	}
	if ctx == nil {
		return errNilContext
	}
	p, a := l.pool, l.acquisition()
	if err := l.Err(); err != nil || f <= a.Fence() {
		return err
	}
	now, most := p.nodes.Fences.Time(p.clock.Mono()), cmp.Or(p.voters.Guard, longest)/2
	if f > uint64(now.Add(most).UnixMicro()) {
		ahead := time.UnixMicro(int64(min(f, fence.Max))).Sub(now).Round(time.Millisecond)
		return usageError("ReserveFence(%d): that is %v ahead of the nodes' clocks, at most %v; give the Fence of another lock, "+
			"and synchronise the clocks of both pools' servers", f, ahead, most)
	}

	// A renewal raises the counters to the fence that it carries, on a majority. Every later quorum has one of these nodes.
	r := a.Renewal(lease.ToConfirm)
	r.Fence = fence.Text(f)
	err := p.awaitRenewal(ctx, p.ask(r), p.life.Closing())
	return cmp.Or(l.Err(), err)
}
