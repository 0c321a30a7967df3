package defaults

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// These tests are about servers that nobody has prepared for locks.

const (
	failover     = 15 * time.Second
	restartDelay = ttl + failover
)

// startStockGroup starts a master and two replicas under Sentinel. Only their timeouts differ from
// Redis's defaults.
func startStockGroup(t *testing.T) (*harness.Group, string) {
	site := harness.Sentinel{Nodes: 1, MaxLag: 10 * time.Second, DownAfter: 3 * time.Second}.Start(t)
	g := site.Nodes[0].(*harness.Group)
	for _, s := range g.Members {
		require.NoError(t, s.Client().Do(t.Context(), "config", "set", "min-replicas-to-write", 0).Err())
		require.NoError(t, s.Client().Do(t.Context(), "config", "set", "repl-timeout", 20).Err())
	}
	return g, site.URLs[0]
}

func TestAStockSentinelGroupHasOneOwnerInAPartition(t *testing.T) {
	t.Parallel()
	g, url := startStockGroup(t)
	old := g.Server()

	// 1. Clients that will be left with the old master take their locks.
	var parted atomic.Bool
	options := g.FailoverOptions()
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if parted.Load() && addr != old.PeerAddr() {
			return nil, errors.New("no route to " + addr)
		}
		return dial(ctx, network, addr)
	}
	client := redis.NewFailoverClient(options)
	t.Cleanup(func() { _ = client.Close() })
	bySentinels, err := redlock.New([]*redis.Client{client})
	require.NoError(t, err)
	t.Cleanup(func() { _ = bySentinels.Close() })
	stranded := map[string]*redlock.Lock{
		"a plain endpoint":  rig.MustAcquire(t, openPool(t, []string{old.URL()}), "a plain endpoint"),
		"go-redis's client": rig.MustAcquire(t, bySentinels, "go-redis's client"),
	}

	// 2. The majority's side gets the same locks.
	parted.Store(true)
	old.CutOff()
	require.NoError(t, g.Replace(old))
	ctx, cancel := context.WithTimeout(t.Context(), 3*restartDelay)
	defer cancel()
	majority := openPool(t, []string{url})
	for name, first := range stranded {
		_, err := majority.Lock(ctx, name)
		require.NoError(t, err)
		assert.False(t, first.Valid(), "two owners, by %s", name)
	}

	// 3. A client starts only now, when the old master lists no replica any more.
	require.Equal(t, "0", rig.Info(old.Client(), "Replication", "connected_slaves"))
	_, err = majority.Lock(ctx, "late")
	require.NoError(t, err)
	_, err = openPool(t, []string{old.URL()}).TryLock(ctx, "late")
	require.ErrorIs(t, err, redlock.ErrNoQuorum, "two owners, by a client that starts in the partition")
	require.ErrorContains(t, err, "may have been promoted")
}

func TestOrdinaryEventsCostAStockMasterNoLock(t *testing.T) {
	t.Parallel()
	set := servers.Start(t, 3, servers.WithProvider(servers.NeedsProcesses(t)), servers.WithPeers(&servers.PeerNetwork{}))
	master, first, second := set.Server(0), set.Server(1), set.Server(2)
	require.NoError(t, manage.Init(t.Context(), set.Clients()[:1], "lock:"))
	pool := openPool(t, []string{master.URL()})
	held := rig.MustAcquire(t, pool, "held")
	keepLocking := func(event string, d time.Duration) {
		for began := time.Now(); time.Since(began) < d; time.Sleep(100 * time.Millisecond) {
			err := rig.Unlocked(pool.TryLock(t.Context(), "free"))
			require.NoError(rig.IfSlow(t, err), err, event)
		}
	}

	require.NoError(t, errors.Join(first.Follow(master), second.Follow(master)))
	keepLocking("the first replicas", failover+2*time.Second)
	second.Kill()
	first.Kill()
	keepLocking("one replica is dead, and the other restarts", 3*time.Second)
	first.RestartFollowing(master)
	for began := time.Now(); time.Since(began) < failover; time.Sleep(100 * time.Millisecond) {
		require.NoError(timing.Sensitive(t), rig.Unlocked(pool.TryLock(t.Context(), "free")), "the replica copies the data")
	}
	require.NoError(t, held.Err())

	// The last replica is removed for good, and the operator follows the advice.
	first.Kill()
	var refusal error
	require.Eventually(t, func() bool { refusal = rig.Unlocked(pool.TryLock(t.Context(), "free")); return refusal != nil },
		2*failover, 100*time.Millisecond)
	rig.Eventually(t, "the advice", func() error {
		_, err := pool.TryLock(t.Context(), "free")
		return rig.Contains(err.Error(), "run HSET lock:redlock:node followed none")
	})
	require.NoError(t, master.Client().HSet(t.Context(), "lock:redlock:node", "followed", "none").Err())
	rig.Soon(t, 3*time.Second, "the vote", func() error { return rig.Unlocked(pool.TryLock(t.Context(), "cured")) })
}

func TestBestEffortOnWritableReplicasGivesNoSecondOwner(t *testing.T) {
	t.Parallel()
	set := servers.Start(t, 3, servers.WithPeers(&servers.PeerNetwork{}), servers.WithArgs("--replica-read-only", "no"))
	for _, replica := range set.All()[1:] {
		require.NoError(t, replica.Follow(set.Server(0)))
	}
	pool, err := redlock.Open(set.URLs(), redlock.WithBestEffort())
	require.NoError(t, err)
	defer pool.Close()
	require.ErrorContains(t, rig.RequireNoQuorum(t, pool, "account"), "list only its master")
}

func TestAJobRunsOnceThroughRestartsOrIsRefused(t *testing.T) {
	t.Parallel()
	for name, nodes := range map[string]int{"one server": 1, "three servers": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runs := 0
			run := func(set *servers.Set) error {
				pool := openPool(t, set.URLs())
				defer pool.Close()
				return pool.Do(t.Context(), "invoices", func(context.Context) error { runs++; return nil }, redlock.WithOnce(time.Hour))
			}
			stock := servers.Start(t, nodes)
			require.NoError(t, manage.Init(t.Context(), stock.Clients(), "lock:"))
			require.ErrorContains(t, run(stock), "appendonly yes")
			require.Zero(t, runs)
			require.Empty(t, stock.Server(0).Client().Keys(t.Context(), "*invoices*").Val())

			cured := servers.Start(t, nodes, servers.WithAOF())
			require.NoError(t, manage.Init(t.Context(), cured.Clients(), "lock:"))
			require.NoError(t, run(cured))
			time.Sleep(ageOfAHold)
			for _, s := range cured.All() {
				s.RestartKeeping()
			}
			require.ErrorIs(t, run(cured), redlock.ErrHeld)
			require.Equal(t, 1, runs)
		})
	}
}

// A master that restarts before a failover is empty, and its replicas copy that.
func TestAJobOnAMasterWithReplicasRunsOnceOrIsRefused(t *testing.T) {
	t.Parallel()
	run := func(t *testing.T, url string) error {
		pool := openPool(t, []string{url})
		defer pool.Close()
		return pool.Do(t.Context(), "invoices", func(context.Context) error { return nil }, redlock.WithOnce(22*time.Hour))
	}
	t.Run("a plain replica", func(t *testing.T) {
		t.Parallel()
		set := servers.Start(t, 2, servers.WithProvider(servers.NeedsProcesses(t)), servers.WithPeers(&servers.PeerNetwork{}))
		master := set.Server(0)
		require.NoError(t, manage.Init(t.Context(), set.Clients()[:1], "lock:"))
		require.NoError(t, set.Server(1).Follow(master))
		require.Eventually(t, func() bool { return rig.Info(set.Server(1).Client(), "Replication", "master_link_status") == "up" },
			patience, 10*time.Millisecond)
		require.ErrorContains(t, run(t, master.URL()), "CONFIG SET appendonly yes")
		require.NoError(t, master.Client().ConfigSet(t.Context(), "appendonly", "yes").Err())
		require.NoError(t, run(t, master.URL()))
	})
	t.Run("a cluster", func(t *testing.T) {
		t.Parallel()
		servers.NeedsClusters(t)
		url := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1}).URL(3)
		require.ErrorContains(t, run(t, url), "CONFIG SET appendonly yes")
	})
}

// ageOfAHold lets a later call tell the hold on restarted servers from an attempt of its own.
const ageOfAHold = 3 * time.Second
