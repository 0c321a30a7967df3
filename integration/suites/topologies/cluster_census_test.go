package topologies

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// censusTiming returns the timing of the pools, and cluster-node-timeout.
func censusTiming() (harness.Timing, time.Duration) {
	if short.OrDefaults() == harness.Defaults {
		return harness.Defaults, 15 * time.Second
	}
	return short, 2 * downAfter
}

// route makes the site's next pools dial to(addr) instead of addr, as the default user. "" is out of reach.
func (s *site) route(seeds []string, to func(addr string) string) {
	s.adjust = func(o *redis.ClusterOptions) {
		o.Addrs, o.Username, o.Password = seeds, "", ""
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr = to(addr); addr == "" {
				return nil, errors.New("no route to host")
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}
}

// confine lets the site's next pools reach only these members.
func (s *site) confine(members []*servers.Member) {
	reached := map[string]string{}
	for _, m := range members {
		reached[m.Addr()] = m.Addr()
	}
	s.route(s.Addrs(), func(addr string) string { return reached[addr] })
}

func (s *site) allBut(some ...*servers.Member) []*servers.Member {
	return slices.DeleteFunc(s.All(), func(m *servers.Member) bool { return slices.Contains(some, m) })
}

func TestARunningPoolFollowsItsSeedToASmallerCluster(t *testing.T) {
	t.Parallel()
	long(t)
	const seed = "localhost:1"
	old, next := servers.StartCluster(t, servers.ClusterSpec{Shards: 3}), servers.StartCluster(t, servers.ClusterSpec{Shards: 1})
	timing, _ := censusTiming()
	s := newSite(t, old, timing, 1, "")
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

func TestTwoMastersThatAreCutOffStopCountingBeforeTheirSuccessorsVote(t *testing.T) {
	t.Parallel()
	long(t)
	timing, nodeTimeout := censusTiming()
	c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: nodeTimeout, Cuts: true},
		servers.WithArgs("--cluster-require-full-coverage", "no"))
	s := newSite(t, c, timing, 3, "")
	old := []*servers.Member{c.Master(s.slot(0)), c.Master(s.slot(1))}
	successor := old[0].Replicas()[0]
	s.confine(c.All())
	require.NoError(t, s.pool().Close())
	s.confine(old)
	held := s.got(s.open().Lock(s.ctx, "a"))

	c.Split(old...)
	successor.Failover(servers.Takeover)
	s.confine(s.allBut(old...))
	s.got(s.open().Lock(s.ctx, "a"))
	require.False(t, held.Valid(), "two owners")
	require.Contains(t, old[0].Client().ClusterInfo(s.ctx).Val(), "cluster_state:ok", "the old masters still serve")
}

func TestAWitnessThatFailsOverDoesNotBringAReplacedMasterBack(t *testing.T) {
	t.Parallel()
	long(t)
	timing, nodeTimeout := censusTiming()
	c := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: nodeTimeout, Cuts: true},
		servers.WithArgs("--cluster-require-full-coverage", "no"))
	s := newSite(t, c, timing, 1, "")
	old := c.Master(s.slot(0))
	witness := slices.DeleteFunc(c.Masters(), func(m *servers.Member) bool { return m == old })[0]
	successor, uninformed := old.Replicas()[0], witness.Replicas()[0]
	s.confine(c.All())
	require.NoError(t, s.pool().Close())

	old.Partition(s.allBut(old, uninformed)...)
	successor.Partition(uninformed)
	s.confine(s.allBut(old, uninformed))
	held := s.got(s.open().Lock(s.ctx, "a"))

	uninformed.Failover(servers.Orderly)
	await(t, patience, func() error {
		if !strings.Contains(old.Client().ClusterInfo(s.ctx).Val(), "cluster_state:ok") {
			return errors.New("the old master does not serve again")
		}
		return nil
	})
	s.confine([]*servers.Member{old, uninformed})
	ctx, cancel := context.WithTimeout(s.ctx, s.Wait())
	defer cancel()
	_, err := s.open().Lock(ctx, "a")
	require.False(t, err == nil && held.Valid(), "two owners")
	require.ErrorContains(t, err, "repair the cluster bus")
}
