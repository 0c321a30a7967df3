package rig

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// MustLock locks the resource "a".
func MustLock(t *testing.T, p *redlock.Pool, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	return MustAcquire(t, p, "a", opts...)
}

// MustAcquire waits for a lock. If it gets none within a minute, the test fails with each node's
// reason.
func MustAcquire(t *testing.T, p *redlock.Pool, resource string, opts ...redlock.LockOption) *redlock.Lock {
	t.Helper()
	ctx, cancel := context.WithTimeout(bg, time.Minute)
	defer cancel()
	l, err := p.Lock(ctx, resource, opts...)
	require.NoError(t, err)
	return l
}

// LockManyAtOnce has enough callers lock and unlock at the same time for the pool to send bulk
// calls. It checks that the fencing tokens of each resource rise, and returns the number of locks.
func LockManyAtOnce(t *testing.T, p *redlock.Pool) (locks int) {
	const callers, each = 100, 10
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			var last uint64
			for range each {
				l, err := p.TryLock(bg, fmt.Sprint("many-", i))
				if !assert.NoError(IfSlow(t, err), err) {
					return
				}
				assert.Greater(t, l.Fence(), last)
				last, err = l.Fence(), l.Unlock(bg)
				assert.NoError(IfSlow(t, err), err)
			}
		})
	}
	wg.Wait()
	return callers * each
}

// RequireHeld checks that a try fails because another has the lock.
func RequireHeld(t *testing.T, p *redlock.Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(IfSlow(t, err), err, redlock.ErrHeld)
}

// RequireNoQuorum checks that a try fails because too few nodes vote, and returns its error.
func RequireNoQuorum(t *testing.T, p *redlock.Pool, resource string) error {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	return err
}

// Unlocked releases the result of an acquire, and returns the error of either.
func Unlocked(l *redlock.Lock, err error) error {
	if err != nil {
		return err
	}
	return l.Unlock(bg)
}

// Owners returns how many servers have the token in the key.
func (r *Rig) Owners(key, token string) (n int) {
	for _, c := range r.Clients() {
		if c.Get(bg, key).Val() == token {
			n++
		}
	}
	return n
}

// Left returns the least time for which a server keeps the key; it is negative if one lacks it.
func (r *Rig) Left(key string) time.Duration {
	var each []time.Duration
	for _, c := range r.Clients() {
		each = append(each, c.PTTL(bg, key).Val())
	}
	return slices.Min(each)
}

// AwaitOwners waits until n servers hold the lock's key.
func (r *Rig) AwaitOwners(l *redlock.Lock, n int) {
	r.t.Helper()
	Until(r.t, fmt.Sprint("on ", n, " servers"), func() bool { return r.Owners("lock:"+l.Resources()[0], l.Token()) == n })
}

// AwaitRenewals waits until the pool has renewed k more times.
func AwaitRenewals(t *testing.T, p *redlock.Pool, k uint64) {
	t.Helper()
	want := p.Stats().Renewed + k
	Until(t, fmt.Sprint(k, " more renewals"), func() bool { return p.Stats().Renewed >= want })
}

// Deadline returns the lock's deadline, or known if that is later. If the process is held up inside
// ValidUntil, its result is early by as much. So Deadline takes the latest of several readings.
func Deadline(l *redlock.Lock, known time.Time) time.Time {
	for range 20 {
		if until := l.ValidUntil(); until.After(known) {
			known = until
		}
	}
	return known
}

// AwaitLoss waits for a loss that nothing can avert any more. It returns how long after the
// deadline the library reported it. It calls no method that would itself find the lock lost: the
// library must report the loss unasked.
func AwaitLoss(t *testing.T, l *redlock.Lock) (late time.Duration) {
	t.Helper()
	began, until := time.Now(), Deadline(l, time.Time{})
	timeout := time.After(time.Until(until) + Patience)
	for {
		var again <-chan time.Time
		if time.Since(began) < NodeTimeout {
			// A renewal that was answered before the fault may still be counted.
			until, again = Deadline(l, until), time.After(time.Millisecond)
		}
		select {
		case <-l.Lost():
			return time.Since(until)
		case <-timeout:
			t.Fatal("the loss is not told")
		case <-again:
		}
	}
}
