package locktest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// group is a master and its replicas behind one name.
type group struct {
	t    *testing.T
	name string

	mu     sync.Mutex // guards the field below
	master *peer.Faulty
}

func newGroups(t *testing.T, n int) []*group {
	var gs []*group
	for i, p := range NewPeers(t, n) {
		p.Info = map[string]string{"connected_slaves": "2", "min_slaves_good_slaves": "2"}
		gs = append(gs, &group{t: t, name: fmt.Sprintf("10.0.1.%d:6379", i+1), master: p})
	}
	return gs
}

func onGroups(t *testing.T, n int, f func(*testing.T, []*group)) {
	t.Helper()
	bubble(t, func(t *testing.T) { f(t, newGroups(t, n)) })
}

func (g *group) now() *peer.Faulty {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.master
}

func (g *group) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return g.now().Dial(ctx, network, addr)
}

// promote has the name lead to a replica that got all but what is done by lost. The old master goes
// on for those who are connected to it.
func (g *group) promote(lost func(old *peer.Faulty)) (old *peer.Faulty) {
	old = g.now()
	replica := NewPeer(g.t, 100)
	replica.Info = old.Info
	keys, fields := old.Snapshot()
	lost(old)
	replica.Promote(keys, fields)
	g.mu.Lock()
	g.master = replica
	g.mu.Unlock()
	return old
}

// demote makes an old master a replica of the new one, as a Sentinel does: it says so, and takes no
// writes.
func demote(p *peer.Faulty) {
	const refusal = "READONLY You can't write against a read only replica."
	p.Do(func() {
		p.Info = map[string]string{"role": "slave"}
		for _, script := range []string{"acquire", "renew", "release", "mark"} {
			p.Errs[script] = refusal
		}
	})
}

func groupPool(t *testing.T, gs []*group, opts ...Option) *Pool {
	t.Helper()
	var all []*redis.Options
	for _, g := range gs {
		all = append(all, &redis.Options{Addr: g.name, Dialer: g.dial})
	}
	return poolOf(t, all, opts...)
}

// healedWithin is the longest time from the end of a slot's fault to its vote.
const healedWithin = wait + 3*time.Second

// shards is a fake cluster whose masters have a replica each, and the number of votes that its
// pools take.
type shards struct {
	*peer.Cluster
	t     *testing.T
	votes int
}

// newShards starts a cluster that no pool has used, until the test ends.
func newShards(t *testing.T, masters, votes int) shards {
	c := shards{peer.NewCluster(1, masters, 1), t, votes}
	t.Cleanup(c.Stop)
	return c
}

// onShards runs a test in virtual time, on three shards whose slots vote.
func onShards(t *testing.T, votes int, f func(*testing.T, shards)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		c := newShards(t, 3, votes)
		c.found()
		f(t, c)
	})
}

// withEachVotes is onShards in a subtest for one vote, and one for three.
func withEachVotes(t *testing.T, f func(*testing.T, shards)) {
	for name, votes := range map[string]int{"one vote": 1, "three votes": 3} {
		t.Run(name, func(t *testing.T) { onShards(t, votes, f) })
	}
}

// found makes all slots vote.
func (c shards) found() {
	p := c.pool()
	require.NoError(c.t, unlocked(lockWithin(p, 2*healedWithin)))
	c.awaitVotes(p)
	require.NoError(c.t, p.Close())
}

// awaitVotes uses a pool until all its nodes vote.
func (c shards) awaitVotes(p *Pool) {
	c.t.Helper()
	for began := time.Now(); slices.ContainsFunc(p.Stats().Nodes, func(n NodeStats) bool { return !n.Votes }); time.Sleep(time.Second) {
		require.Less(c.t, time.Since(began), healedWithin, "not healed: %+v", p.Stats().Nodes)
		_ = unlocked(p.TryLock(bg, "another"))
	}
}

func (c shards) slot(vote int) int {
	return (peer.SlotOf("lock:") + vote*peer.Slots/c.votes) % peer.Slots
}

// master returns the master of a vote's slot.
func (c shards) master(vote int) *peer.ClusterNode { return c.Master(c.slot(vote)) }

// bystander returns the master that is so many shards after that of the first slot, if there are
// three.
func (c shards) bystander(i int) *peer.ClusterNode {
	return c.Master((c.slot(0) + i*peer.Slots/3) % peer.Slots)
}

func (c shards) marker(vote int) string { return c.master(vote).Marker(c.slot(vote)) }

func (c shards) peers() (ps Peers) {
	for _, m := range c.Members {
		ps = append(ps, m.Faulty)
	}
	return ps
}

// pool returns a pool that reaches all servers.
func (c shards) pool(opts ...Option) *Pool { return c.poolVia(c.Dial, c.Addrs(), opts...) }

// poolAt returns a pool that reaches the servers that its site does.
func (c shards) poolAt(site *peer.Site, opts ...Option) *Pool {
	return c.poolVia(site.Dial, c.Addrs(), opts...)
}

func (c shards) poolVia(dial func(context.Context, string, string) (net.Conn, error), seeds []string, opts ...Option) *Pool {
	c.t.Helper()
	newPool := func(_ []*redis.Client, opts ...Option) (*Pool, error) { return c.open(dial, seeds, opts...) }
	return fakepool.StartPool(c.t, newPool, nil, new(Clock), opts...)
}

func (c shards) open(dial func(context.Context, string, string) (net.Conn, error), seeds []string, opts ...Option) (*Pool, error) {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: seeds, Dialer: dial,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}})
	defer client.Close()
	return NewUniversal([]redis.UniversalClient{client}, append([]Option{WithClusterVotes(c.votes), WithLogger(nil)}, opts...)...)
}

// without returns a site that reaches all servers but these.
func (c shards) without(blocked ...*peer.ClusterNode) *peer.Site {
	site := c.NewSite()
	site.Block(blocked...)
	return site
}

// allBut returns the other servers.
func (c shards) allBut(some ...*peer.ClusterNode) []*peer.ClusterNode {
	return slices.DeleteFunc(slices.Clone(c.Members), func(m *peer.ClusterNode) bool { return slices.Contains(some, m) })
}

// migrate begins to move the first slot to the next shard.
func (c shards) migrate() *peer.Migration { return c.Migrate(c.slot(0), c.bystander(1)) }

func isLockOfA(key string) bool { return strings.HasSuffix(key, "}lock:a") }

// contest has rivals try for "a" until they get it, and keep it. It checks that there is one owner
// at a time, and that fences rise.
type contest struct {
	t    *testing.T
	runs sync.WaitGroup

	mu    sync.Mutex // guards the field below
	locks []*Lock
}

// newContest begins with the locks that are held already. The contest ends with the test.
func newContest(t *testing.T, held ...*Lock) *contest {
	return &contest{t: t, locks: held}
}

// enter has a process try twice a second.
func (c *contest) enter(p *Pool) { c.run(time.Second/2, func() bool { return c.try(p) }) }

// enterOneShots starts a process at each interval, which ends unless its only try succeeds.
func (c *contest) enterOneShots(interval time.Duration, start func() *Pool) {
	c.run(interval, func() bool {
		p := start()
		if c.try(p) {
			return true
		}
		_ = p.Close()
		return false
	})
}

func (c *contest) run(interval time.Duration, try func() bool) {
	c.runs.Go(func() {
		for !try() {
			select {
			case <-c.t.Context().Done():
				return
			case <-time.After(interval):
			}
		}
	})
	c.t.Cleanup(c.runs.Wait)
	synctest.Wait()
}

func (c *contest) try(p *Pool) bool {
	l, err := p.TryLock(bg, "a")
	if err != nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, earlier := range c.locks {
		switch {
		case earlier.Valid():
			c.t.Error("two owners")
		case earlier.Fence() >= l.Fence():
			c.t.Error("a fence fell")
		}
	}
	c.locks = append(c.locks, l)
	return true
}

// owners returns how many have got the lock so far.
func (c *contest) owners() int {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.locks)
}

// requireOwnersAfter waits, and checks how many have got the lock.
func (c *contest) requireOwnersAfter(d time.Duration, n int) {
	c.t.Helper()
	time.Sleep(d)
	require.Equal(c.t, n, c.owners(), "owners so far, after %v", d)
}
