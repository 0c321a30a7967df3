// Package scenario has what the tests on fake servers (internal/locktest) share with those on real
// ones (integration): scenarios that run on both, and assertions. A test that needs an exact
// instant, or a fault that only one kind of server has, is no scenario.
package scenario

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Servers are the five servers of a test, in virtual or in real time.
type Servers interface {
	// Pool returns a pool that is connected to all servers.
	Pool(...Option) *Pool
	// HungPool returns a pool whose first three nodes do not answer.
	HungPool() *Pool
	// Keys counts the lock keys on the given servers.
	Keys(servers ...int) int
	// Owners counts the servers on which key holds the token.
	Owners(key, token string) int
	// Left returns the least time for which a server keeps the key.
	Left(key string) time.Duration
	// Delete deletes a key on the given servers. They keep their votes.
	Delete(key string, servers ...int)
	// KeyReleased requires that the key is deleted on all servers. Its expiry does not count.
	KeyReleased(key string)
	// Soon requires that cond becomes true: within limit in real time, and before any time passes
	// in virtual time.
	Soon(limit time.Duration, what string, cond func() bool)
	// Within requires that f takes d at most. In real time, it allows for a busy machine.
	Within(d time.Duration, what string, f func())
}

const (
	nodeTimeout = 250 * time.Millisecond // the default
	slack       = 100 * time.Millisecond // how long a busy machine may take to run a due goroutine
)

var (
	bg                 = context.Background()
	all                = []int{0, 1, 2, 3, 4}
	majority, minority = all[:3], all[3:]
)

// PanicInDo checks that Do releases its lock if the work panics, and passes the panic on.
func PanicInDo(t *testing.T, s Servers) {
	p := s.Pool()
	require.PanicsWithValue(t, "boom", func() {
		_ = p.Do(bg, "a", func(context.Context) error {
			s.Soon(nodeTimeout, "held", func() bool { return s.Keys(all...) == 5 })
			panic("boom")
		})
	})
	s.Soon(slack, "released", free(s, all))
}

// UnlockWithCanceledContext checks that neither a lock nor its release ends with the caller's ctx.
func UnlockWithCanceledContext(t *testing.T, s Servers) {
	ctx, cancel := context.WithCancel(bg)
	l := lockOnAll(ctx, t, s, s.Pool())
	cancel()
	require.NoError(t, l.Context().Err(), "the lock does not end with the call's ctx")
	require.NoError(t, l.Unlock(ctx))
	s.Soon(slack, "released", free(s, all))
}

// UnlockDuringOutage checks that Unlock gives up after a node timeout if no node can be reached,
// and may be called again. end ends the outage, and checks that the keys go.
func UnlockDuringOutage(t *testing.T, s Servers, p *Pool, begin, end func()) {
	l := lockOnAll(bg, t, s, p)
	begin()
	var err error
	s.Within(nodeTimeout, "Unlock", func() { err = l.Unlock(bg) })
	require.ErrorIs(t, err, ErrNotReleased)
	require.ErrorContains(t, err, "not released on enough nodes")
	require.NotErrorIs(t, err, ErrNoQuorum)
	require.Len(t, NodeReasons(t, err), 5)
	require.ErrorIs(t, l.Err(), ErrUnlocked)
	end()
	// A thawed server may delete the keys before its node is back.
	isAway := func(n NodeStats) bool { return n.Down != "" || !n.Connected }
	s.Soon(2*nodeTimeout, "connected", func() bool { return !slices.ContainsFunc(p.Stats().Nodes, isAway) })
	require.NoError(t, l.Unlock(bg), "a failed Unlock asks again")
}

// KeysDeletedOnMajority checks that the next renewal reports the loss.
func KeysDeletedOnMajority(t *testing.T, s Servers) {
	const ttl = 3 * time.Second
	p := s.Pool(WithTTL(ttl))
	l := lockOnAll(bg, t, s, p)
	// Wait until a renewal has reached every server, so that none sets a key again between the
	// deletions.
	for renewed := p.Stats().Renewed; p.Stats().Renewed == renewed || s.Left("lock:a") < ttl*5/6; time.Sleep(5 * time.Millisecond) {
		if err := l.Err(); err != nil {
			RequireLost(t, err, LossSilence)
			timing.Sensitive(t).Fatal("no renewal:", err)
		}
		require.Less(timing.Sensitive(t), p.Stats().Renewed, renewed+10, "no renewal has reached every server in time")
	}
	s.Delete("lock:a", majority...)
	s.Within(ttl/3, "the loss, which is due at the next renewal,", func() {
		select {
		case <-l.Lost():
		case <-time.After(3 * ttl):
			t.Fatal("the loss is not told")
		}
	})
	RequireLost(t, l.Err(), LossTaken)
	RequireLost(t, l.Unlock(bg), LossTaken)
	s.Within(nodeTimeout+slack, "the release of the keys that the renewal has restored", func() { s.KeyReleased("lock:a") })
}

// HungMajority checks that acquires end with their ctx, and name the nodes that hang.
func HungMajority(t *testing.T, s Servers) {
	p := s.HungPool()
	fails := func(lock func(context.Context, string, ...LockOption) (*Lock, error)) (err error) {
		ctx, cancel := context.WithTimeout(bg, 200*time.Millisecond)
		defer cancel()
		s.Within(200*time.Millisecond, "the acquire", func() { _, err = lock(ctx, "a") })
		require.ErrorIs(t, err, ErrNoQuorum)
		require.NotErrorIs(t, err, ErrHeld)
		return err
	}
	tried, waited := fails(p.TryLock), fails(p.Lock)
	for _, n := range p.Stats().Nodes[:3] {
		require.Contains(t, NodeReasons(t, tried)[n.Node], "answer")
		require.Contains(t, NodeReasons(t, waited)[n.Node], "answer")
	}
	// A TryLock may fail earlier, when all of these nodes are given up.
	require.ErrorIs(t, waited, context.DeadlineExceeded)
	time.Sleep(time.Second) // now they are
	require.ErrorIs(t, fails(p.Lock), context.DeadlineExceeded)
	s.Soon(nodeTimeout+slack, "the healthy nodes are free", free(s, minority))
}

// CanceledAcquire checks that Lock returns as soon as its ctx is canceled, and undoes the grants
// that it has.
func CanceledAcquire(t *testing.T, s Servers) {
	p := s.HungPool()
	ctx, cancel := context.WithCancel(bg)
	time.AfterFunc(100*time.Millisecond, cancel)
	var err error
	s.Within(100*time.Millisecond, "Lock", func() { _, err = p.Lock(ctx, "a") })
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, ErrNoQuorum)
	s.Soon(slack, "the healthy nodes are free at once", free(s, minority))
}

// OverlappingMultiLocks checks that 50 callers, each of which locks its sets of resources one after
// the other, exclude each other and all finish. It returns the errors of their calls.
func OverlappingMultiLocks(t *testing.T, pools []*Pool, sets func(caller int) [][]string) (errs [50]error) {
	var mu sync.Mutex
	holders := map[string]int{}
	count := func(l *Lock, d int) {
		mu.Lock()
		defer mu.Unlock()
		for _, name := range l.Resources() {
			holders[name] += d
			assert.Equal(t, max(d, 0), holders[name], "two holders of %s", name)
		}
	}
	hold := func(p *Pool, set []string) error {
		l, err := p.MultiLock(bg, set)
		if err != nil {
			return err
		}
		count(l, 1)
		time.Sleep(3 * time.Millisecond)
		assert.True(t, l.Valid())
		count(l, -1)
		return l.Unlock(bg)
	}
	var callers sync.WaitGroup
	for i := range errs {
		callers.Go(func() {
			for _, set := range sets(i) {
				if errs[i] = hold(pools[i%len(pools)], set); errs[i] != nil {
					return
				}
			}
		})
	}
	callers.Wait()
	return errs
}

// lockOnAll locks "a", and waits until every server has its key.
func lockOnAll(ctx context.Context, t *testing.T, s Servers, p *Pool) *Lock {
	t.Helper()
	l, err := p.Lock(ctx, "a")
	require.NoError(t, err)
	s.Soon(nodeTimeout, "on all servers", func() bool { return s.Owners("lock:a", l.Token()) == 5 })
	return l
}

func free(s Servers, servers []int) func() bool {
	return func() bool { return s.Keys(servers...) == 0 }
}
