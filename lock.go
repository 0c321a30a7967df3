package redlock

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/lease"
)

// Lock is the handle of one lock. Its methods are safe for concurrent use. A lost or unlocked Lock
// never becomes valid again: call Pool.Lock for a new one. If you drop the handle without Unlock,
// the pool warns you, but keeps the lock until the pool is closed, because the work may go on.
//
// The zero Lock and the nil handle of a failed call hold nothing. They behave like a lock that was
// unlocked, except that Unlock fails. For mocks, redlocktest.HeldLock returns a held Lock.
type Lock struct {
	pool   *Pool           // read-only once the caller has the handle, like ctx
	ctx    context.Context // of the acquiring call; Lock.runPromised may add a value
	handle lease.Handle
}

var errZeroLock = fmt.Errorf("%w: a nil or zero Lock holds nothing; check the error of the call that returned it, or in a mock use redlocktest.HeldLock", ErrUnlocked)

// isZero reports whether l is nil or the zero Lock.
func (l *Lock) isZero() bool { return l == nil || l.pool == nil }

func (l *Lock) acquisition() *lease.Acquisition { return l.handle.Acquisition() }

// state returns the handle's state. It checks the deadline first, in case the watchdog is late.
func (l *Lock) state() lease.HandleState {
	l.pool.checkDeadline(l.acquisition())
	return l.handle.State()
}

// Resources returns the names of the locked resources, sorted and without duplicates.
func (l *Lock) Resources() []string {
	if l.isZero() {
		return nil
	}
	return append([]string(nil), l.acquisition().Resources()...)
}

// Reads reports whether l is a read lock, which other readers may hold at the same time.
func (l *Lock) Reads() bool { return !l.isZero() && l.acquisition().Mode == lease.Shared }

// TTL returns how long the lock is valid without a renewal, before the drift allowance is
// subtracted: usually the value of WithTTL. For a lease that is not renewed (see WithLease), TTL
// returns the length of the lease.
func (l *Lock) TTL() time.Duration {
	if l.isZero() {
		return 0
	}
	return l.acquisition().Terms().TTL
}

// Token returns the value that the nodes store for this lock: 128 random bits, when the acquire
// began (milliseconds since 1970, by the nodes' clocks) and the label, separated by spaces. The
// token of a read lock begins with &.
func (l *Lock) Token() string {
	if l.isZero() {
		return ""
	}
	return l.acquisition().Token
}

// Fence returns the fencing token, which rises with every new owner of a resource, across all
// clients. Send the token with each write. The store must refuse a write whose token is below the
// highest it has seen, and must check and write atomically. Nothing else stops a process that was
// paused while holding the lock.
//
// A token is from 1 to 9e15, so it fits an int64 and a JSON number. Rely only on its order.
// Renewals do not change it. A lock on several resources has one token for all of them.
func (l *Lock) Fence() uint64 {
	if l.isZero() {
		return 0
	}
	return l.acquisition().Fence()
}

// Context returns a context that ends when the lock is lost or unlocked. Pass it to the work that
// the lock protects. context.Cause says why it has ended, as [Lock.Err] does. The context's Err is
// [context.Canceled] even after a loss, so do not take that error for a shutdown. [Lock.Do] tells
// the two apart.
//
// The context has the values of the ctx passed to [Pool.Lock], but not its deadline or
// cancellation. [FromContext] finds the lock in it. With [WithGrace], the context ends before the
// lock does, while Err is still nil.
func (l *Lock) Context() context.Context {
	if l.isZero() {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errZeroLock)
		return ctx
	}
	return l.handle.Context(l.ctx, lockKey{}, l)
}

// Lost returns a channel that is closed when the lock is lost, at the deadline at the latest. The
// channel is never closed after Unlock or Pool.Close; to stop work then, too, watch Context.
func (l *Lock) Lost() <-chan struct{} {
	if l.isZero() {
		return nil
	}
	return l.handle.Lost()
}

// Err returns nil while the lock is held. Afterwards it returns ErrUnlocked, or a *LostError that
// matches ErrLost and says why.
func (l *Lock) Err() error {
	if l.isZero() {
		return errZeroLock
	}
	return l.state().Ended
}

// Valid reports whether the lock is held now. Valid reads the clock, so the result is right even
// just after a process pause. But the process can also be paused right after the call: only the
// store that you write to can refuse a late write; see Fence.
func (l *Lock) Valid() bool { return l.Err() == nil }

// ValidUntil returns the deadline, at which the lock ends unless it is renewed first. For a lost or
// unlocked lock, the deadline has passed. It is computed at each call, so suspending the machine
// does not postpone it. The deadline is at most a TTL away, even for a lease longer than the
// restart guard.
func (l *Lock) ValidUntil() time.Time {
	if l.isZero() {
		return time.Time{}
	}
	return l.handle.ValidUntil()
}

// Margin returns how many nodes may still lose the lock's key, unnoticed, without letting another
// client in: 0 if only a quorum has the key, 2 if all of five nodes do. Slots of a cluster that
// share a master count as one node. Margin is 0 once the lock is lost or unlocked.
func (l *Lock) Margin() int {
	if !l.Valid() {
		return 0
	}
	return l.acquisition().Snapshot().Margin
}

// Extend gives the lock a full TTL (or lease) from now, but not past WithMaxHold. Most locks do not
// need it, because the pool renews them. Use it to prolong a lock with WithLease, or to have the
// nodes confirm a lock now.
//
// Extend takes one round trip, or a few node timeouts if nodes are silent, and returns early if ctx
// ends. After a failure, the deadline is no earlier than before. The error is ErrNotExtended while
// the lock is still held, joined with ctx's error if ctx ended the call. Otherwise the error is
// ErrLost or ErrUnlocked.
func (l *Lock) Extend(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	if err := l.Err(); err != nil {
		return err
	}
	return l.awaitExtension(ctx, l.pool.ask(l.acquisition().Renewal(lease.ToExtend)))
}

// ExtendFor makes a lease last for d from now, which may lengthen or shorten it. d replaces the
// duration of WithLease, also for later calls of Extend. A d above the restart guard is confirmed
// in the background, as WithLease describes. ExtendFor takes as long as Extend, and returns the
// same errors. After ErrNotExtended, rely only on ValidUntil, and call again for more time.
//
// If d shortens the lease, the earlier deadline takes effect before any node is asked, and stays
// even if the call fails. A node that has not answered may still apply the shortening for some
// seconds, and cannot confirm a longer lease meanwhile.
//
// ExtendFor refuses a lock without WithLease, and a d that does not exceed WithGrace or the rest of
// WithMinHold. Then nothing changes.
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
	if e.Send == nil { // d was refused, or the lock has ended
		return cmp.Or(l.Err(), err, ErrNotExtended)
	}
	l.pool.carryOut(l.acquisition(), e)
	return l.awaitExtension(ctx, e.Send)
}

// awaitExtension waits for the renewal r of Extend or ExtendFor, and returns their error. On
// success it also moves the end of a lease above the restart guard, which the watchdog's renewals
// never do.
func (l *Lock) awaitExtension(ctx context.Context, r *lease.Round) error {
	err := l.pool.awaitRenewal(ctx, r, l.pool.life.Closing())
	if err == nil && r.ExtendLease() {
		return nil
	}
	return cmp.Or(l.Err(), err)
}

// ReserveFence makes every later owner of the lock's resources get a fencing token above f, so that
// this owner may write with f. Fence does not change. You need ReserveFence only to move to other
// servers: a process locks a resource on both the old and the new servers, and reserves the higher
// of its two tokens on both. See [moving without stopping].
//
// If f is above Fence, ReserveFence takes one round trip and fails as Extend does. After an error,
// do not use f. ReserveFence does not prolong a lease.
//
// A fencing token is a time, in microseconds since 1970. After a loss of data, only the nodes'
// clocks keep tokens rising. So ReserveFence refuses an f that is ahead of those clocks by more
// than half the restart guard, which is 15 s by default. Without a restart guard, tokens need not
// keep rising after a loss of data, and the limit is half a year.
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
	now, most := time.Now(), cmp.Or(p.voters.Guard, longest)/2
	if micros := p.nodes.Fences.Micros(p.clock.Mono()); micros > 0 {
		now = time.UnixMicro(int64(micros))
	}
	if f > uint64(now.Add(most).UnixMicro()) {
		ahead := time.UnixMicro(int64(min(f, fence.Max))).Sub(now).Round(time.Millisecond)
		return usageError("ReserveFence(%d): that is %v ahead of the nodes' clocks, at most %v; give the Fence of another lock, "+
			"and synchronise the clocks of both pools' servers", f, ahead, most)
	}

	// A renewal raises the fence counters of a majority to r.Fence. Every later quorum overlaps
	// that majority.
	r := a.Renewal(lease.ToConfirm)
	r.Fence = fence.Text(f)
	err := p.awaitRenewal(ctx, p.ask(r), p.life.Closing())
	return cmp.Or(l.Err(), err)
}
