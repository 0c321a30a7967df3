package rig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/manage"
	"github.com/stretchr/testify/require"
)

// Guard is the restart guard of the tests that wait for one. It is their TTL too: no lock that a
// server forgot may live longer.
const Guard = 2 * time.Second

// Pool returns a pool of all servers. It is closed with the test. The test's first pool finds the
// servers initialized.
func (r *Rig) Pool(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.PoolOf(r.URLs(), opts...)
}

// PoolOf is Pool for other addresses.
func (r *Rig) PoolOf(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	r.InitOnce()
	return r.Open(urls, opts...)
}

// PoolOn is Pool for the test's own clients.
func (r *Rig) PoolOn(clients []*redis.Client, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	r.InitOnce()
	return r.newPool(func(opts ...redlock.Option) (*redlock.Pool, error) { return redlock.New(clients, opts...) }, opts)
}

// WarmPool is Pool with every node connected.
func (r *Rig) WarmPool(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.WarmPoolOf(r.URLs(), opts...)
}

// WarmPoolOf is PoolOf with every node connected.
func (r *Rig) WarmPoolOf(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	p := r.PoolOf(urls, opts...)
	Warm(r.t, p)
	return p
}

// Open is like PoolOf, but leaves the servers as they are: empty ones have no vote until the guard
// is over.
func (r *Rig) Open(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.newPool(func(opts ...redlock.Option) (*redlock.Pool, error) { return redlock.Open(urls, opts...) }, opts)
}

// Guarded is Open with Guard as the restart guard and the TTL.
func (r *Rig) Guarded(urls []string, opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	return r.Open(urls, append([]redlock.Option{redlock.WithTTL(Guard), redlock.WithRestartGuard(Guard)}, opts...)...)
}

// SteadyPool returns a guarded pool once every server has a vote in it. The test's first pool finds
// the servers as Init leaves them.
func (r *Rig) SteadyPool(opts ...redlock.Option) *redlock.Pool {
	r.t.Helper()
	if !r.inUse {
		r.Init()
	}
	p := r.Guarded(r.URLs(), opts...)
	AwaitVotes(r.t, p, All...)
	return p
}

// newPool changes two defaults. The servers have no replicas. And unless the test is Timed, the
// node timeout is up to two seconds, as far as the pool's TTL allows.
func (r *Rig) newPool(open func(...redlock.Option) (*redlock.Pool, error), opts []redlock.Option) *redlock.Pool {
	r.t.Helper()
	opts = append([]redlock.Option{redlock.WithFailover(0)}, opts...)
	var p *redlock.Pool
	for d := 2 * time.Second; p == nil && d > NodeTimeout && !r.timed; d /= 2 {
		p, _ = open(append([]redlock.Option{redlock.WithNodeTimeout(d)}, opts...)...)
	}
	if p == nil {
		var err error
		p, err = open(opts...)
		require.NoError(r.t, err)
	}
	r.inUse = true
	r.AtEnd(func() { _ = p.Close() }) // may return an error about an undo whose second is not over
	return p
}

// NewClients makes one client for each server. They are closed after the pools that use them.
func (r *Rig) NewClients(options func(i int) redis.Options) (clients []*redis.Client) {
	for i, s := range r.All() {
		o := options(i)
		o.Addr = cmp.Or(o.Addr, s.Addr())
		c := redis.NewClient(&o)
		r.AtEnd(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return clients
}

// Init does what `redlock init` does.
func (r *Rig) Init() {
	r.t.Helper()
	require.NoError(r.t, manage.Init(bg, r.Clients(), "lock:"))
}

// InitOnce lets the servers vote at once, unless the test has had a client: from then on, a server
// that forgets must wait.
func (r *Rig) InitOnce() {
	r.t.Helper()
	if !r.inUse {
		r.inUse = true
		MarkCleared(r.t, r.Clients())
	}
}

// MarkCleared writes the marker of `redlock init` where there is none, for the default prefix and
// the empty one. Unlike init it accepts keys that a test has planted, and fixes no number of nodes.
func MarkCleared(t *testing.T, clients []*redis.Client) {
	t.Helper()
	for _, c := range clients {
		marker := "redlock/2 cleared run=" + Info(c, "server", "run_id") + "-" + Info(c, "replication", "master_replid2")
		for _, key := range []string{StateKey, strings.TrimPrefix(StateKey, "lock:")} {
			require.NoError(t, c.HSetNX(bg, key, "marker", marker).Err())
		}
	}
}

// Info returns a field of a section of INFO, or "" if there is none or the server does not answer.
func Info(c *redis.Client, section, field string) string {
	_, rest, _ := strings.Cut(c.Info(bg, section).Val(), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	return value
}

// Warm connects a pool to all its nodes, so that the test begins with nodes that are up.
func Warm(t *testing.T, p *redlock.Pool) {
	t.Helper()
	Eventually(t, "every node is connected", func() error { return Connect(p) })
}

// Connect makes every node of a pool answer an acquire and a release. Afterwards no request is
// under way.
func Connect(p *redlock.Pool) error {
	before := p.Stats().Nodes
	answered := func(k uint64) error {
		return poll(NodeTimeout, func() error {
			for i, n := range p.Stats().Nodes {
				if n.Requests < before[i].Requests+k {
					return fmt.Errorf("a node has not answered: %+v", n)
				}
			}
			return nil
		})
	}
	ctx, cancel := context.WithTimeout(bg, Patience)
	defer cancel()
	l, err := p.Lock(ctx, "warm")
	if err != nil {
		return err
	}
	return errors.Join(answered(1), l.Unlock(bg), answered(2))
}

// AwaitVotes waits until these nodes are connected and have their vote.
func AwaitVotes(t *testing.T, p *redlock.Pool, indices ...int) {
	t.Helper()
	Eventually(t, "the nodes have their vote", func() error {
		_ = Unlocked(p.TryLock(bg, "warm")) // a pool connects for its first acquire
		for _, i := range indices {
			if n := p.Stats().Nodes[i]; !n.Votes || !n.Connected {
				return fmt.Errorf("%s: %s%s", n.Node, n.NoVote, n.Down)
			}
		}
		return nil
	})
}
