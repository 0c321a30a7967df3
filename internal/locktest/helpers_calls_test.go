package locktest

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// mustLock locks the resource "a".
func mustLock(t *testing.T, p *Pool, opts ...LockOption) *Lock {
	t.Helper()
	return mustAcquire(t, p, "a", opts...)
}

func mustAcquire(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.Lock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

func mustTryLock(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.TryLock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

func mustRLock(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.RLock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

func mustHandOff(t *testing.T, l *Lock, limit time.Duration) string {
	t.Helper()
	text, err := l.Handoff(bg, limit)
	require.NoError(t, err)
	return text
}

// lockMany locks n resources, whose names are the prefix and a number.
func lockMany(t *testing.T, p *Pool, prefix string, n int, opts ...LockOption) (locks []*Lock) {
	t.Helper()
	for i := range n {
		locks = append(locks, mustAcquire(t, p, fmt.Sprint(prefix, i), opts...))
	}
	return locks
}

// requireHeld checks that a try fails because another has the lock.
func requireHeld(t *testing.T, p *Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, ErrHeld)
}

// requireNoQuorum checks that a try fails because too few nodes vote.
func requireNoQuorum(t *testing.T, p *Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, ErrNoQuorum)
}

// lockWithin waits for "a".
func lockWithin(p *Pool, d time.Duration, opts ...LockOption) (*Lock, error) {
	ctx, cancel := context.WithTimeout(bg, d)
	defer cancel()
	return p.Lock(ctx, "a", append(opts, WithRetry(time.Second/2, time.Second))...)
}

func lockAndUnlock(t *testing.T, p *Pool, resource string) {
	t.Helper()
	require.NoError(t, mustAcquire(t, p, resource).Unlock(bg))
}

func unlockTogether(t *testing.T, locks []*Lock) {
	var calls sync.WaitGroup
	for _, l := range locks {
		calls.Go(func() { assert.NoError(t, l.Unlock(bg)) })
	}
	calls.Wait()
}

func unlocked(l *Lock, err error) error {
	if err != nil {
		return err
	}
	return l.Unlock(bg)
}

// useLock takes a lock, renews it and releases it.
func useLock(t *testing.T, p *Pool, resources ...string) {
	l, err := p.MultiLock(bg, resources)
	require.NoError(t, err)
	synctest.Wait()
	require.NoError(t, l.Extend(bg))
	synctest.Wait()
	require.NoError(t, l.Unlock(bg))
	synctest.Wait()
}

// useAndClose lets a pool lock on all its nodes.
func useAndClose(t *testing.T, p *Pool) {
	t.Helper()
	require.NoError(t, p.Ready(timeout(t, 2*guardOver)))
	time.Sleep(time.Second)
	warm(t, p)
	require.NoError(t, p.Close())
}

// oneShot is a process that tries once, and ends.
func oneShot(p *Pool) error {
	defer p.Close()
	return unlocked(p.TryLock(bg, "a"))
}

// occupyNodes takes a lock of so many keys that a near node gets no other request before it has
// answered.
func occupyNodes(p *Pool) error {
	_, err := p.TryMultiLock(bg, strings.Split("BCDEFGHIJKLMNOPQRSTUVWXYZ", ""))
	return err
}

type lockFunc func(context.Context, string, ...LockOption) (*Lock, error)

// withPayee locks a resource together with another one.
func withPayee(p *Pool, payee int) lockFunc {
	return func(ctx context.Context, payer string, opts ...LockOption) (*Lock, error) {
		return p.MultiLock(ctx, []string{payer, fmt.Sprint("payee", payee)}, opts...)
	}
}

// tryCalls are the ways to ask for "a" without waiting for a holder.
var tryCalls = map[string]func(*Pool) (*Lock, error){
	"TryLock":      func(p *Pool) (*Lock, error) { return p.TryLock(bg, "a") },
	"TryMultiLock": func(p *Pool) (*Lock, error) { return p.TryMultiLock(bg, []string{"a", "b"}) },
	"WithMaxWait":  func(p *Pool) (*Lock, error) { return p.Lock(bg, "a", WithMaxWait(time.Millisecond)) },
	"WithFair":     func(p *Pool) (*Lock, error) { return p.Lock(bg, "a", WithMaxWait(time.Millisecond), WithFair()) },
	"WithOnce":     func(p *Pool) (*Lock, error) { return p.TryLock(bg, "a", WithOnce(time.Hour)) },
}

// acquiring are the calls that end in acquired or gave_up. The lock is given back at once.
var acquiring = map[string]func(ctx context.Context, p *Pool) error{
	"Lock":         func(ctx context.Context, p *Pool) error { return unlocked(p.Lock(ctx, "a")) },
	"TryLock":      func(ctx context.Context, p *Pool) error { return unlocked(p.TryLock(ctx, "a")) },
	"MultiLock":    func(ctx context.Context, p *Pool) error { return unlocked(p.MultiLock(ctx, []string{"a", "b"})) },
	"TryMultiLock": func(ctx context.Context, p *Pool) error { return unlocked(p.TryMultiLock(ctx, []string{"a", "b"})) },
	"RLock":        func(ctx context.Context, p *Pool) error { return unlocked(p.RLock(ctx, "a")) },
	"TryRLock":     func(ctx context.Context, p *Pool) error { return unlocked(p.TryRLock(ctx, "a")) },
	"Do":           func(ctx context.Context, p *Pool) error { return p.Do(ctx, "a", nothing) },
	"Lead":         func(ctx context.Context, p *Pool) error { return p.Lead(ctx, "a", nothing) },
}

// takers lock "a" in each way.
var takers = map[string]func(*Pool, ...LockOption) (*Lock, error){
	"writer":   func(p *Pool, opts ...LockOption) (*Lock, error) { return p.Lock(bg, "a", opts...) },
	"reader":   func(p *Pool, opts ...LockOption) (*Lock, error) { return p.RLock(bg, "a", opts...) },
	"two keys": func(p *Pool, opts ...LockOption) (*Lock, error) { return p.MultiLock(bg, []string{"0", "a"}, opts...) },
}

// forEachTaker runs a test on three peers for each of the takers.
func forEachTaker(t *testing.T, f func(t *testing.T, ps Peers, take func(*Pool, ...LockOption) *Lock)) {
	for name, take := range takers {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			f(t, ps, func(p *Pool, opts ...LockOption) *Lock {
				l, err := take(p, opts...)
				require.NoError(t, err)
				return l
			})
		})
	}
}

// never is a WithRetry that leaves waking to others.
var never = WithRetry(longest, longest)

const shortestPoll, longestPoll = 50 * time.Millisecond, 250 * time.Millisecond

var polling = WithPolling(shortestPoll, longestPoll)

// limits end before a new pool has connected to nodes that are 100 ms away, in its first round, or
// after it.
var limits = []time.Duration{0, 1, 200 * time.Millisecond, 350 * time.Millisecond, 450 * time.Millisecond, 550 * time.Millisecond}

// assertGaveUp checks the error of a call that has reached WithMaxWait.
func assertGaveUp(t *testing.T, err, verdict error) {
	t.Helper()
	assert.ErrorIs(t, err, verdict)
	assert.NotErrorIs(t, err, context.DeadlineExceeded)
	assert.NotErrorIs(t, err, context.Canceled)
}

type workFunc = func(context.Context) error

func nothing(context.Context) error { return nil }

func doNothing(context.Context) error { return nil }

// lasts is work that takes d, unless its ctx ends first.
func lasts(d time.Duration) workFunc {
	return func(ctx context.Context) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stopsAfter is work that goes on for d after its ctx has ended.
func stopsAfter(d time.Duration) workFunc {
	return func(ctx context.Context) error {
		<-ctx.Done()
		time.Sleep(d)
		return nil
	}
}
