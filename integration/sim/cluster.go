package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

const (
	// clusterSeeds is the first seed of the schedules on a Redis Cluster.
	clusterSeeds uint64 = 1e18
	// clustered stands for all of them.
	clustered class = "cluster"
)

// topology is the shape and the settings of a cluster.
type topology struct {
	Shards, Replicas  int
	NodeTimeout, Ping time.Duration // of its bus
	Empty             bool          // "redlock init" has not run
	Partial           bool          // cluster-require-full-coverage no
	// Successor is the number of shards of a second, empty cluster. If there is one, clients have
	// one seed: a name that can move to it.
	Successor int
}

// settling returns how long the members' views may take to agree, once they reach each other: one
// ping to learn of a new master, and one to tell of the role that follows from it.
func (t topology) settling() time.Duration { return 2 * (t.Ping + min(t.Ping, peer.Tick)) }

// clusterPlan is newPlan on a cluster. Every fourth seed plays a scenario.
func clusterPlan(seed uint64, r *rand.Rand) plan {
	if seed%4 == 0 {
		return clusterScenarios[(seed-clusterSeeds)/4%uint64(len(clusterScenarios))].plan(seed, r)
	}
	p := plan{Seed: seed, Class: pick(r, []class{calm, minority, operator, isolation, amnesia, amnesia, amnesia, amnesia, storm, storm}),
		Nodes: pick(r, []int{1, 1, 3}), Clients: 3 + r.IntN(2), Workers: 1 + r.IntN(2), Reads: r.IntN(2) == 0, HandsOver: r.IntN(3) == 0,
		TTL: pick(r, []time.Duration{6 * time.Second, 30 * time.Second}), NodeTimeout: 250 * time.Millisecond, Rate: pick(r, []float64{0, -0.008, 0.008})}
	if p.Class == minority {
		p.Nodes = 3
	}
	p.Need, p.Failover, p.Retry, p.Clocks = p.Nodes/2+1, p.TTL/2, p.TTL/200, p.TTL/30
	p.Delay = between(r, 100*time.Microsecond, pick(r, []time.Duration{2 * time.Millisecond, 2 * time.Millisecond, p.farthest()}))
	p.Time, p.Calm = 5*p.TTL, p.TTL/4
	timeout := pick(r, []time.Duration{p.TTL / 6, p.TTL / 2, p.TTL / 2, 10 * p.TTL})
	p.Cluster = topology{Shards: pick(r, []int{3, 3, 3, 4, 5}), Replicas: pick(r, []int{1, 1, 2}), NodeTimeout: timeout,
		Ping: min(timeout/2, pick(r, []time.Duration{time.Second, p.TTL / 4}))}
	if p.Class == amnesia || p.Class == storm { // most of their faults cost a wait
		p.Time, p.Calm, p.Cluster.Empty = 12*p.TTL, p.TTL/time.Duration(1+r.IntN(2)), r.IntN(4) == 0
	}
	return p
}

// cluster is a fake Redis Cluster whose members are the world's hosts. The nodes are slots of it.
type cluster struct {
	*peer.Cluster
	w         *world
	successor *peer.Cluster // nil unless the topology has one
	moved     atomic.Bool   // the seed leads to the successor
	founded   atomic.Int64  // the time by which a quorum votes, if a fault has delayed that

	// Until when each node's shard may fail over, and until when its replaced master may run
	// unaware. Only the nemesis uses them.
	failing, unaware map[*node]time.Duration
}

func newCluster(w *world) *cluster {
	t := w.plan.Cluster
	c := &cluster{Cluster: peer.NewCluster(1, t.Shards, t.Replicas), w: w, failing: map[*node]time.Duration{}, unaware: map[*node]time.Duration{}}
	c.SetNodeTimeout(t.NodeTimeout)
	c.SetPingInterval(t.Ping)
	if t.Partial {
		c.AllowPartialCoverage()
	}
	members := c.Members
	if t.Successor > 0 {
		c.successor = peer.NewCluster(2, t.Successor, 0)
		members = slices.Concat(members, c.successor.Members)
		// Nobody reaches this server: see pointSeed.
		w.addHost(seedName, peer.NewFaulty(seedName).Server)
	}
	for _, m := range members {
		i := w.addHost(m.Name, m.Server).index
		w.listen(m.Server, false, func() (*node, *process) {
			n := c.nodeOf(m.StateKey())
			return n, n.copies[i]
		})
	}
	for vote := range w.plan.Nodes {
		n := &node{w: w, slot: protocol.SlotOf(prefix, vote, w.plan.Nodes), votes: newRecord()}
		n.name = fmt.Sprint("slot ", n.slot.Number)
		w.nodes = append(w.nodes, n)
		for _, h := range w.hosts {
			n.copies = append(n.copies, newProcess(h.Server, -time.Hour))
		}
		m := c.master(n)
		n.elect(n.copies[c.host(m).index])
		if !t.Empty {
			cleared := protocol.Cleared(protocol.NewRun(m.Run, m.Promoted))
			m.Do(func() {
				m.Keys[n.keyspace().State()] = peer.Value{Hash: map[string]string{protocol.MarkerField: string(cleared)}}
			})
		}
	}
	return c
}

// Stop ends the cluster and its successor.
func (c *cluster) Stop() {
	if c.Cluster.Stop(); c.successor != nil {
		c.successor.Stop()
	}
}

// seedName is the name of the first host, if the cluster has a successor.
const seedName = "seed:6379"

// Addrs returns the clients' seeds.
func (c *cluster) Addrs() []string {
	if c.successor != nil {
		return []string{seedName}
	}
	return c.Cluster.Addrs()
}

// pointSeed lets the new connections of these clients to seedName lead to the present cluster.
func (c *cluster) pointSeed(clients ...*client) {
	for _, each := range clients {
		each.links[0].astray.Store(each.links[c.host(c.present().Members[0]).index])
	}
}

func (c *cluster) present() *peer.Cluster {
	if c.moved.Load() {
		return c.successor
	}
	return c.Cluster
}

func (c *cluster) host(m *peer.ClusterNode) *host {
	return c.w.hosts[slices.IndexFunc(c.w.hosts, func(h *host) bool { return h.name == m.Name })]
}

// master returns the member with which all views of a node's slot will end up; any, at a moment in
// which none claims it.
func (c *cluster) master(n *node) *peer.ClusterNode {
	return cmp.Or(c.present().Master(n.slot.Number), c.Members[0])
}

// nodeOf returns the node that has a key; the first one if none has.
func (c *cluster) nodeOf(key string) *node {
	return c.w.nodes[max(0, slices.IndexFunc(c.w.nodes, func(n *node) bool { return strings.HasPrefix(key, n.slot.Tag) }))]
}

// elect notes that one copy of a slot has got the vote. It must have waited since the others were
// replaced, so their answers count no more, until they have waited anew.
func (n *node) elect(elected *process) {
	for _, p := range n.copies {
		p.replaced.in(-n.w.plan.TTL - n.w.plan.Failover)
	}
	elected.replaced.never()
}

// lapse notes that a member may have forgotten locks of some nodes.
func (c *cluster) lapse(m *peer.ClusterNode, nodes ...*node) {
	for _, n := range nodes {
		n.copies[c.host(m).index].lapsed.Store(int64(c.w.now()))
	}
}

// delayFounding notes that a member has a fault for d. The further slots of a new keyspace get no
// vote before the first one (see internal/voters/slot.go). So a fault of that slot's master delays
// all of them, at worst by a wait after it.
func (c *cluster) delayFounding(h *host, d time.Duration) {
	if w := c.w; len(w.nodes) > 1 && w.now() < w.warmUp() && h == w.nodes[0].master() && !c.isFounded() {
		c.founded.Store(int64(max(w.warmUp(), w.now()+d+w.plan.wait()+w.plan.warmUp())))
	}
}

// isFounded returns whether a further slot votes. From then on the first one is a node like any
// other.
func (c *cluster) isFounded() bool { return slices.ContainsFunc(c.w.nodes[1:], (*node).mayVote) }

// warmUp returns when the first use of the keyspace is over. A delay ends as soon as the cluster is
// seen to be founded.
func (w *world) warmUp() time.Duration {
	c, usual := w.cluster, w.plan.warmUp()
	if c == nil {
		return usual
	}
	if soon := int64(w.now() + usual); c.founded.Load() > soon && c.isFounded() {
		c.founded.Store(soon)
	}
	return max(usual, time.Duration(c.founded.Load()))
}

// mustServe checks that a new process gets a lock from a cluster without faults. The first slot may
// have to wait before the others can.
func (c *cluster) mustServe() {
	guest := c.w.guest()
	defer guest.pool.Load().end(0)
	if c.successor != nil {
		c.pointSeed(guest)
	}
	ctx, cancel := context.WithTimeout(always, 2*c.w.plan.wait())
	defer cancel()
	if err := guest.with(ctx, call{method: byLock, names: []string{"probe " + guest.name}}, func(*hold) {}); err != nil {
		c.w.check.report(ruleHeals, "%v", err)
	}
}
