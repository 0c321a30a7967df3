package topologies

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestNoClientStaysWithAMasterThatSentinelsCannotDemote(t *testing.T) {
	g, ctx := watched(t), t.Context()
	old := g.Server()
	timing := harness.Timing{TTL: 3 * time.Second, Failover: 3 * time.Second}.OrDefaults()
	guard, failover := timing.TTL, timing.Failover
	pool := func(c redis.UniversalClient) *redlock.Pool {
		return poolOn(t, c, redlock.WithTTL(guard), redlock.WithRestartGuard(guard), redlock.WithFailover(failover), redlock.WithNodeTimeout(guard/4))
	}

	// 1. The master will accept writes without replicas, refuse its demotion, and pass on no
	// hellos.
	for _, s := range g.Members {
		require.NoError(t, s.Client().ConfigSet(ctx, "min-replicas-to-write", "0").Err())
	}
	require.NoError(t, old.Client().ACLSetUser(ctx, "default", "-slaveof", "-replicaof", "-publish").Err())
	pools := map[string]*redlock.Pool{
		"FailoverClient":        pool(redis.NewFailoverClient(g.FailoverOptions())),
		"FailoverClusterClient": pool(redis.NewFailoverClusterClient(g.FailoverOptions())),
		"a proxy":               pool(redis.NewClient(&redis.Options{Addr: g.Addr()})),
		"a majority":            pool(redlock.NewFailoverClient(g.FailoverOptions())),
	}
	for name, p := range pools {
		require.NoError(t, lock(p, name))
	}

	// 2. The Sentinels promote a replica. One more, which is nearer, knows only the old master.
	await(t, patience, func() error { return g.Sentinels().Commands[0].Failover(ctx, g.Name).Err() })
	require.NoError(t, g.Replace(old))
	stale := startStaleSentinel(t, g, old)
	pools["a stale Sentinel"] = pool(redlock.NewFailoverClient(changed(g, func(o *redis.FailoverOptions) {
		dial := o.Dialer
		o.SentinelAddrs[0], o.Dialer = stale, func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr != stale {
				harness.Sleep(ctx, 100*time.Millisecond)
			}
			return dial(ctx, network, addr)
		}
	})))

	// 3. A lock on the new master excludes them all.
	owner := pool(redis.NewClient(&redis.Options{Addr: g.Server().Addr()}))
	var held *redlock.Lock
	await(t, patience+guard+failover, func() (err error) {
		held, err = owner.TryLock(ctx, "contested")
		return err
	})
	for name, p := range pools {
		await(t, patience, func() error {
			l, err := p.TryLock(ctx, "contested")
			if err == nil {
				assert.False(t, held.Valid(), "two owners with %s", name)
				return l.Unlock(ctx)
			}
			if errors.Is(err, redlock.ErrHeld) {
				return nil
			}
			return fmt.Errorf("%s: %w", name, err)
		})
	}
	require.NoError(t, old.Client().Set(ctx, "still a master", "", 0).Err())
}

// startStaleSentinel returns the address of a Sentinel that names a replaced master.
func startStaleSentinel(t *testing.T, g *harness.Group, old *servers.Server) string {
	await(t, patience, func() error { // through a replica it would hear the others
		if info, err := old.Replication(); info["connected_slaves"] != "0" {
			return fmt.Errorf("the old master has replicas: %v, %v", info, err)
		}
		return nil
	})
	s := servers.Start(t, 1, servers.WithProvider(servers.NeedsProcesses(t)), servers.WithSentinel()).Server(0)
	host, port, _ := net.SplitHostPort(old.Addr())
	require.NoError(t, s.Client().Do(t.Context(), "sentinel", "monitor", g.Name, host, port, 2).Err())
	return s.Addr()
}

func TestALoneSentinelCountsOnlyWhileItHearsAllReplicas(t *testing.T) {
	if testing.Short() {
		t.Skip("it waits twice for 5 s of silence")
	}
	g := watched(t)
	g.Sentinels().Server(1).Kill()
	g.Sentinels().Server(2).Kill()
	time.Sleep(6 * time.Second)
	p := poolOn(t, redlock.NewFailoverClient(g.FailoverOptions()), redlock.WithFailover(3*time.Second))
	require.NoError(t, lock(p, "before"))

	replica := g.Replicas()[0]
	replica.Freeze()
	await(t, patience, func() error {
		if _, err := p.TryLock(t.Context(), time.Now().String()); !strings.Contains(fmt.Sprint(err), "may have missed a failover") {
			return fmt.Errorf("the Sentinel still counts: %v", err)
		}
		return nil
	})
	replica.Thaw()
	require.NoError(t, lock(p, "after"))
}
