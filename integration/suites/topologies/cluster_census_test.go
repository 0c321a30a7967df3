package topologies

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// route makes the site's next pools dial to(addr) instead of addr, as the default user.
func (s *site) route(seeds []string, to func(addr string) string) {
	s.adjust = func(o *redis.ClusterOptions) {
		o.Addrs, o.Username, o.Password = seeds, "", ""
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, to(addr))
		}
	}
}

func TestARunningPoolFollowsItsSeedToASmallerCluster(t *testing.T) {
	t.Parallel()
	long(t)
	const seed = "localhost:1"
	old, next := servers.StartCluster(t, servers.ClusterSpec{Shards: 3}), servers.StartCluster(t, servers.ClusterSpec{Shards: 1})
	s := newSite(t, old, short.OrDefaults(), 1, "")
	var leadsTo atomic.Pointer[servers.Cluster]
	leadsTo.Store(old)
	s.route([]string{seed}, func(addr string) string {
		if addr == seed {
			return leadsTo.Load().Addrs()[0]
		}
		return addr
	})
	running := s.pool()
	held := s.got(running.Lock(s.ctx, "a"))

	leadsTo.Store(next)
	started := s.pool()
	_, err := started.TryLock(s.ctx, "a")
	require.False(t, err == nil && held.Valid(), "two owners")
	s.awaitVotes(running)
	s.got(running.Lock(s.ctx, "b"))
	s.denied(started.TryLock(s.ctx, "b"))
}

// The former master stays in CLUSTER NODES. The election after the zone's loss takes longer than
// the pools' F.
func TestADeadFormerMasterMakesTheLossOfAZoneNoWorse(t *testing.T) {
	t.Parallel()
	long(t)
	c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 2, NodeTimeout: 2 * short.Failover},
		servers.WithArgs("--cluster-require-full-coverage", "no"))
	s := newSite(t, c, short, 3, "")
	s.route(c.Addrs(), func(addr string) string { return addr })
	running := s.pool()
	former := c.Master(s.slot(0))
	former.Kill()
	successor := c.AwaitMaster(s.slot(0), former)
	await(t, patience, func() error {
		if len(successor.Replicas()) == 0 {
			return errors.New("the other replica does not follow the new master")
		}
		return nil
	})
	s.awaitNewVotes(running)

	for _, m := range []*servers.Member{successor.Replicas()[0], c.Master(s.slot(1)), c.Master(s.slot(2)).Replicas()[0]} {
		m.Kill()
	}
	for i := range 12 {
		time.Sleep(short.Failover / 3)
		started := s.open()
		for name, pool := range map[string]*redlock.Pool{"running": running, "new": started} {
			_, err := pool.TryLock(s.ctx, fmt.Sprint(name, i))
			require.NoError(rig.IfSlow(t, err), err)
		}
		require.NoError(t, started.Close())
	}
}
