package topologies

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// watched starts a master with its replicas, and three Sentinels. They fail over only when they are
// asked to.
func watched(t *testing.T) *harness.Group {
	t.Parallel()
	topology := harness.Sentinel{Nodes: 1, MaxLag: 10 * time.Second, DownAfter: time.Minute, Provider: servers.NeedsProcesses(t)}
	return topology.Start(t).Nodes[0].(*harness.Group)
}

func changed(g *harness.Group, change func(*redis.FailoverOptions)) *redis.FailoverOptions {
	o := g.FailoverOptions()
	change(o)
	return o
}

// These tests are about reaching the master, not about its vote.
var unguarded = []redlock.Option{redlock.WithRestartGuard(0), redlock.WithNodeTimeout(2 * time.Second), redlock.WithLogger(nil)}

func poolOn(t *testing.T, c redis.UniversalClient, opts ...redlock.Option) *redlock.Pool {
	t.Cleanup(func() { _ = c.Close() })
	p, err := redlock.NewUniversal([]redis.UniversalClient{c}, slices.Concat(unguarded, opts)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func poolAt(t *testing.T, url string) *redlock.Pool {
	p, err := redlock.Open([]string{url}, unguarded...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func lock(p *redlock.Pool, resource string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err := p.Lock(ctx, resource, redlock.WithRetry(100*time.Millisecond, 200*time.Millisecond))
	return err
}

func TestAFrozenSentinelKeepsNoClientFromItsMaster(t *testing.T) {
	g := watched(t)
	frozen := g.Sentinels().Server(0)
	// A client that is given one Sentinel uses that, and learns of the others.
	first := func(o *redis.FailoverOptions) { o.SentinelAddrs = o.SentinelAddrs[:1] }
	addrs := g.FailoverOptions().SentinelAddrs
	pools := map[string]*redlock.Pool{
		"URL":                   poolAt(t, fmt.Sprintf("redis+sentinel://%s?addr=%s&addr=%s&master_name=%s", addrs[0], addrs[1], addrs[2], g.Name)),
		"FailoverClient":        poolOn(t, redis.NewFailoverClient(changed(g, first))),
		"FailoverClusterClient": poolOn(t, redis.NewFailoverClusterClient(changed(g, first))),
		"ContextTimeoutEnabled": poolOn(t, redis.NewFailoverClient(changed(g, func(o *redis.FailoverOptions) {
			first(o)
			o.ContextTimeoutEnabled = true
		}))),
	}
	pools["default node timeout"] = poolOn(t, redis.NewFailoverClient(changed(g, first)), redlock.WithNodeTimeout(250*time.Millisecond))
	for name, p := range pools {
		require.NoError(t, lock(p, "before "+name))
	}

	frozen.Freeze()
	defer frozen.Thaw()
	require.NoError(t, g.Server().Client().ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
	pools["a new FailoverClient"] = poolOn(t, redis.NewFailoverClient(g.FailoverOptions()))
	start, ended := time.Now(), make(chan error)
	for name, p := range pools {
		go func() {
			err := lock(p, "after "+name)
			t.Logf("%s: %v", name, time.Since(start))
			ended <- err
		}()
	}
	for range pools {
		assert.NoError(t, <-ended)
	}
}

func TestEveryKindOfSentinelClientLocksOnTheMasterOrSaysWhyNot(t *testing.T) {
	g := watched(t)
	old, sentinel := g.Server(), g.Sentinels().Server(0).Addr()

	// 1. What cannot lock says why.
	for url, says := range map[string]string{
		"redis://" + sentinel:                               "it is a Sentinel, not a master: give redis+sentinel://",
		"redis://" + sentinel + "/3":                        "it is a Sentinel, not a master: give redis+sentinel://",
		"redis+sentinel://" + sentinel + "?master_name=x":   "it watches no master of that name",
		"redis+sentinel://" + old.Addr() + "?master_name=x": "it is not a Sentinel",
	} {
		_, err := poolAt(t, url).TryLock(t.Context(), "a")
		assert.ErrorContains(t, err, says)
	}
	replicaOnly := func(o *redis.FailoverOptions) { o.ReplicaOnly = true }
	await(t, patience, func() error {
		for _, c := range g.Sentinels().Commands {
			if all := c.Replicas(t.Context(), g.Name).Val(); !slices.ContainsFunc(all, func(r map[string]string) bool {
				return r["flags"] == "slave" && r["master-link-status"] == "ok"
			}) {
				return fmt.Errorf("a Sentinel offers no replica: %v", all)
			}
		}
		return nil
	})
	_, err := poolOn(t, redis.NewFailoverClient(changed(g, replicaOnly)), redlock.WithRestartGuard(time.Minute)).TryLock(t.Context(), "a")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	assert.ErrorContains(t, err, "ReplicaOnly")

	// 2. The others use the same keys, on the master.
	inDB3 := func(o *redis.FailoverOptions) { o.DB = 3 }
	pools := []*redlock.Pool{
		poolOn(t, redis.NewFailoverClient(changed(g, inDB3))),
		poolOn(t, redis.NewFailoverClusterClient(changed(g, func(o *redis.FailoverOptions) { o.DB, o.ReplicaOnly, o.RouteRandomly = 3, true, true }))),
		poolAt(t, "redis+sentinel://"+sentinel+"/3?master_name="+g.Name),
	}
	excludeEachOther := func(master *servers.Server, when string) {
		for i, p := range pools {
			resource := fmt.Sprint(when, i)
			require.NoError(t, lock(p, resource))
			_, err := pools[(i+1)%len(pools)].TryLock(t.Context(), resource)
			require.Error(t, err)
			db := redis.NewClient(&redis.Options{Addr: master.Addr(), DB: 3})
			defer db.Close()
			require.EqualValues(t, 1, db.Exists(t.Context(), "lock:"+resource).Val(), resource)
			assert.NotContains(t, p.Stats().Nodes[0].Node, "FailoverClient")
		}
	}
	excludeEachOther(old, "before")

	// 3. They follow a failover.
	require.NoError(t, g.Sentinels().Commands[0].Failover(t.Context(), g.Name).Err())
	require.NoError(t, g.Replace(old))
	old.Kill()
	excludeEachOther(g.Server(), "after")
}
