package harness

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Cluster is a Redis Cluster of three shards with a replica each. Its nodes are hash slots, each on
// another shard.
type Cluster struct {
	Timing
	Votes     int           // 1 or 3
	DownAfter time.Duration // cluster-node-timeout; 0: the server's default
	// Direct means that no proxies stand between members and clients, so the site offers none of
	// [ClusterFaults].
	Direct  bool
	Options []servers.Option
}

// Start skips the test without processes of Redis 7 or later.
func (c Cluster) Start(t testing.TB) *Site {
	cluster := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: c.DownAfter, Cuts: !c.Direct}, c.Options...)
	site := &Site{Name: fmt.Sprintf("a cluster with votes=%d", c.Votes), Timing: c.Timing, URLs: []string{cluster.URL(c.Votes)}}
	if !c.Direct {
		// The other faults must not overlap those on a node.
		site.Faults = slices.DeleteFunc(slices.Clone(ClusterFaults), func(f *Fault) bool { return f.Scope != OnNode })
	}
	masters := map[*servers.Server]bool{}
	for vote := range c.Votes {
		n := &slotNode{cluster, protocol.SlotOf(keyPrefix, vote, c.Votes), c.DownAfter}
		site.Nodes, masters[n.Server()] = append(site.Nodes, n), true
	}
	require.Len(t, masters, c.Votes, "each vote needs a master to itself")
	redlocktest.InitUniversal(t, keyPrefix, c.Votes, cluster.NewClient())
	return site
}

// Keyspace returns the site's keyspace as the server of a node has it: in a cluster, behind a hash
// tag.
func (s *Site) Keyspace(node int) protocol.Keyspace {
	if n, ok := s.Nodes[node].(*slotNode); ok {
		return n.slot.Keys(keyPrefix)
	}
	return keyPrefix
}

// slotNode is a vote on a cluster.
type slotNode struct {
	cluster   *servers.Cluster
	slot      protocol.Slot
	downAfter time.Duration
}

func (n *slotNode) Server() *servers.Server {
	if m := n.cluster.Owner(n.slot.Number); m != nil {
		return m.Server
	}
	return nil
}

func (n *slotNode) AwaitWhole() error {
	n.cluster.AwaitWhole()
	return nil
}

// client returns a client of the whole cluster, with its own order of seeds.
func (n *slotNode) client() *redis.ClusterClient {
	o := n.cluster.Options()
	rand.Shuffle(len(o.Addrs), func(i, j int) { o.Addrs[i], o.Addrs[j] = o.Addrs[j], o.Addrs[i] })
	return redis.NewClusterClient(o)
}
