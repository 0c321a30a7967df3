package movetest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/move"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tests of this file cover each kind of client that redis.NewUniversalClient returns. The old
// and the new process each have a client of their own, with the same options.

func TestStep1TakesOneDeployWithEveryUniversalClientOfAMaster(t *testing.T) {
	t.Parallel()
	g := startWatched(t)
	for name, o := range map[string]redis.UniversalOptions{
		"plain":                    {},
		"plain, ReadOnly":          {ReadOnly: true},
		"plain, RouteByLatency":    {RouteByLatency: true},
		"Sentinel":                 {MasterName: masterName},
		"RouteByLatency":           {MasterName: masterName, RouteByLatency: true},
		"RouteByLatency, ReadOnly": {MasterName: masterName, RouteByLatency: true, ReadOnly: true},
		"RouteRandomly":            {MasterName: masterName, RouteRandomly: true},
		"RouteRandomly, ReadOnly":  {MasterName: masterName, RouteRandomly: true, ReadOnly: true},
		"IsClusterMode":            {MasterName: masterName, IsClusterMode: true},
		"IsClusterMode, ReadOnly":  {MasterName: masterName, IsClusterMode: true, ReadOnly: true},
	} {
		o.Addrs = []string{g.master.Addr()}
		if o.MasterName != "" {
			o.Addrs = []string{g.sentinel.Addr()}
		}
		inDB3 := o
		inDB3.DB = 3
		variants := map[string]redis.UniversalOptions{"DB 0": o}
		if !testing.Short() || name == "RouteByLatency" {
			variants["DB 3"] = inDB3
			inDB3.ClientSideCacheConfig = new(redis.ClientSideCacheConfig) // go-redis then selects the database in another way
			variants["DB 3, cache"] = inDB3
		}
		for variant, o := range variants {
			t.Run(name+", "+variant, func(t *testing.T) {
				t.Parallel()
				requireExclusion(t, newLocks(t, newClient(t, o)), move.NewOldLocks(newClient(t, o)))
			})
		}
	}
}

func TestStep1TakesTwoDeploysWithEveryUniversalClientOfACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("a cluster takes seconds to form")
	}
	t.Parallel()
	addrs := servers.StartCluster(t, servers.ClusterSpec{Shards: 2, Replicas: 1}).Addrs()
	for name, o := range map[string]redis.UniversalOptions{
		"several addresses": {Addrs: addrs},
		"IsClusterMode":     {Addrs: addrs[:1], IsClusterMode: true},
		"ReadOnly":          {Addrs: addrs, ReadOnly: true},
		"RouteByLatency":    {Addrs: addrs, RouteByLatency: true},
		"RouteRandomly":     {Addrs: addrs, RouteRandomly: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := newClient(t, o)
			both := move.BothLocks{Outer: newLocks(t, client), Inner: move.NewOldLocks(client)}
			old, final := move.NewOldLocks(newClient(t, o)), newLocks(t, newClient(t, o))
			requireOnlyNeighboursExclude(t, old, both, final)
		})
	}
}

// With one address and without IsClusterMode, the client is a plain one. That serves redsync on a
// cluster of one shard.
func TestStep1RefusesAPlainClientOfACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("a cluster takes seconds to form")
	}
	t.Parallel()
	o := redis.UniversalOptions{Addrs: servers.StartCluster(t, servers.ClusterSpec{Shards: 1}).Addrs()}
	require.NoError(t, move.NewOldLocks(newClient(t, o)).Do(t.Context(), "payout:42", nothing))
	_, err := newLocks(t, newClient(t, o)).Pool.TryLock(t.Context(), "payout:42")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "in two deploys")
}

func TestStep1GrantsNoLockWithAUniversalClientThatGivesRedsyncNone(t *testing.T) {
	t.Parallel()
	g := startWatched(t)
	for name, o := range map[string]redis.UniversalOptions{
		"Sentinel, ReadOnly":         {Addrs: []string{g.sentinel.Addr()}, MasterName: masterName, ReadOnly: true},
		"no cluster, IsClusterMode":  {Addrs: []string{g.master.Addr()}, IsClusterMode: true},
		"no cluster, many addresses": {Addrs: []string{g.master.Addr(), g.replica.Addr()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := newClient(t, o).SetNX(t.Context(), "payout:42", "redsync", time.Minute).Err()
			require.Regexp(t, "READONLY|cluster support disabled", err)
			_, err = newLocks(t, newClient(t, o)).Pool.TryLock(t.Context(), "payout:42")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
		})
	}
}

func TestReadyFailsOnAServerThatAnswersAPingButGrantsNoLock(t *testing.T) {
	t.Parallel()
	client := startShared(t).Client()
	pool := newLocks(t, client).Pool
	require.NoError(t, pool.Ready(within(t, time.Minute)))
	require.NoError(t, client.ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.NoError(t, client.Ping(t.Context()).Err())
	require.ErrorIs(t, pool.Ready(within(t, 300*time.Millisecond)), redlock.ErrNoQuorum)
}

func nothing(context.Context) error { return nil }

func newClient(t *testing.T, o redis.UniversalOptions) redis.UniversalClient {
	o.Addrs = slices.Clone(o.Addrs) // a cluster client appends the servers that it discovers
	client := redis.NewUniversalClient(&o)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

const masterName = "locks"

// watched is a master, its replica, and a Sentinel that knows both and never fails over.
type watched struct{ master, replica, sentinel *servers.Server }

func startWatched(t *testing.T) watched {
	ctx := t.Context()
	start := func(opts ...servers.Option) *servers.Server {
		return servers.Start(t, 1, append(opts, servers.WithProvider(servers.Processes))...).Server(0)
	}
	await := func(check func(*assert.CollectT)) {
		require.EventuallyWithT(t, check, time.Minute, 10*time.Millisecond)
	}
	master := start(servers.WithArgs("--repl-diskless-sync-delay", "0"))
	host, port, err := net.SplitHostPort(master.Addr())
	require.NoError(t, err)
	g := watched{master, start(), start(servers.WithSentinel())}
	require.NoError(t, g.replica.Client().Do(ctx, "replicaof", host, port).Err())
	await(func(t *assert.CollectT) { // first, because a Sentinel looks for replicas only every 10 s
		assert.Contains(t, g.replica.Client().Info(ctx, "replication").Val(), "master_link_status:up")
	})

	commands := redis.NewSentinelClient(&redis.Options{Addr: g.sentinel.Addr()})
	defer commands.Close()
	require.NoError(t, commands.Monitor(ctx, masterName, host, port, "2").Err())
	await(func(t *assert.CollectT) {
		assert.Contains(t, fmt.Sprint(commands.Replicas(ctx, masterName).Val()), " flags:slave ")
	})
	return g
}
