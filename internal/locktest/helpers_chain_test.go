package locktest

import (
	"context"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const followTrip = 2 * time.Millisecond

// chain is calls of one pool that wait for "a" in order, behind another pool's lock.
type chain struct {
	t           *testing.T
	ps          Peers
	pool, other *Pool
	first       *Lock // of the other pool
}

func newChain(t *testing.T, ps Peers) *chain {
	c := &chain{t: t, ps: ps, pool: warmPool(t, ps, WithLogger(nil)), other: warmPool(t, ps)}
	ps.delay(followTrip)
	c.first = mustLock(t, c.other)
	return c
}

// link is a call of a chain. Its fields are set when done is closed.
type link struct {
	lock *Lock
	err  error
	at   time.Time
	done chan struct{}
}

// add lets a call for "a" and further resources wait.
func (c *chain) add(ctx context.Context, further []string, opts ...LockOption) *link {
	k := &link{done: make(chan struct{})}
	go func() {
		defer close(k.done)
		k.lock, k.err = c.pool.MultiLock(ctx, append(further, "a"), opts...)
		k.at = time.Now()
	}()
	time.Sleep(5 * followTrip)
	return k
}

// start lets the chain's first call win, and returns its lock once its follower waits at the gate.
func (c *chain) start(holder *link) *Lock {
	require.NoError(c.t, c.first.Unlock(bg))
	l := holder.await(c.t)
	time.Sleep(2 * followTrip)
	return l
}

// pair returns a lock on "a", and its follower.
func (c *chain) pair() (*Lock, *link) {
	holder, follower := c.add(bg, nil), c.add(bg, nil)
	return c.start(holder), follower
}

func (k *link) await(t *testing.T) *Lock {
	t.Helper()
	<-k.done
	require.NoError(t, k.err)
	return k.lock
}

// after unlocks the holder, and returns for how long the call then had to wait.
func (k *link) after(t *testing.T, holder *Lock) time.Duration {
	t.Helper()
	unlocked := time.Now()
	require.NoError(t, holder.Unlock(bg))
	k.await(t)
	return k.at.Sub(unlocked)
}

// finish unlocks the last lock, and checks that nothing stays on the nodes.
func (c *chain) finish(last *Lock) {
	c.t.Helper()
	require.NoError(c.t, last.Unlock(bg))
	time.Sleep(2 * time.Second)
	require.Zero(c.t, leftovers(c.ps), "keys stay")
	require.Zero(c.t, places(c.ps), "places stay in the queues")
}
