package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/protocol"
)

// Slots is the number of hash slots.
const Slots = 16384

// Cluster is a fake Redis Cluster for virtual time. Each member has its own view of the topology,
// and learns only from the members that it reaches. Replication is asynchronous. By default,
// nothing is served while a slot has no live master.
//
// A command holds the Mu of its member. Whatever concerns several members holds the Mu of all.
type Cluster struct {
	Members []*ClusterNode // the first masters, then a replica of each, and so on; read-only

	// Written with the Mu of all members held.
	starts      []int // the first slots of the ranges that have one owner in every view
	nodeTimeout time.Duration
	pingEvery   time.Duration
	epoch       int
	partial     bool // see AllowPartialCoverage

	stop, stopped chan struct{}
}

// ClusterNode is a member of a cluster. Its faults are those of Faulty, which concern clients only,
// and its own methods.
type ClusterNode struct {
	*Faulty
	ID string // the node id, which outlasts restarts

	cluster *Cluster
	index   int
	host    string

	// Guarded by Mu.
	view           view
	migrations     map[int]*Migration // by slot, if it is their source or their target
	cutFrom        []bool             // by index: the bus and replication are cut
	frozen, killed bool
	unread         []*ClusterNode // whose pongs wait in the sockets of a frozen member
	down           bool           // see SetDown
}

// NewCluster starts a cluster whose masters have equal shares of the slots, and each so many
// replicas. Its addresses are 10.<network>.0.x. The caller calls Stop at the end.
func NewCluster(network, masters, replicas int) *Cluster {
	c := &Cluster{nodeTimeout: 15 * time.Second, pingEvery: time.Second, epoch: masters, stop: make(chan struct{}), stopped: make(chan struct{})}
	size := masters * (1 + replicas)
	for i := range size {
		host := fmt.Sprintf("10.%d.0.%d", network, i+1)
		m := &ClusterNode{Faulty: NewFaulty(host + ":6379"), ID: newRun(), cluster: c, index: i, host: host,
			migrations: map[int]*Migration{}, cutFrom: make([]bool, size)}
		m.member = m
		m.Flush()
		c.Members = append(c.Members, m)
	}
	for i := range masters {
		c.starts = append(c.starts, (i*Slots+masters/2)/masters)
	}
	for _, m := range c.Members {
		m.view.owners = slices.Clone(c.Members[:masters])
		for i := range size {
			known := acquaintance{epoch: i%masters + 1, pongReceived: time.Now()}
			if i >= masters {
				known.master = c.Members[i%masters]
			}
			m.view.members = append(m.view.members, known)
		}
	}
	c.change(c.replicate)
	go c.runBus()
	return c
}

// Stop ends all members and the bus.
func (c *Cluster) Stop() {
	close(c.stop)
	<-c.stopped
	for _, m := range c.Members {
		m.Stop()
	}
}

// change calls f with the Mu of all members held.
func (c *Cluster) change(f func()) {
	for _, m := range c.Members {
		m.Mu.Lock()
		defer m.Mu.Unlock()
	}
	f()
}

// SetNodeTimeout sets cluster-node-timeout; the default is 15 s.
func (c *Cluster) SetNodeTimeout(d time.Duration) { c.change(func() { c.nodeTimeout = d }) }

// SetPingInterval sets how old a pong may be before the next ping. The default is a second; Redis
// waits up to half the node timeout.
func (c *Cluster) SetPingInterval(d time.Duration) { c.change(func() { c.pingEvery = d }) }

// AllowPartialCoverage sets cluster-require-full-coverage to no: a member serves its slots while it
// reaches most masters.
func (c *Cluster) AllowPartialCoverage() { c.change(func() { c.partial = true }) }

// SetDown makes all members answer CLUSTERDOWN, whatever their views.
func (c *Cluster) SetDown(down bool) {
	c.change(func() {
		for _, m := range c.Members {
			m.down = down
		}
	})
}

// Addrs returns the addresses of all members.
func (c *Cluster) Addrs() (all []string) {
	for _, m := range c.Members {
		all = append(all, m.Name)
	}
	return all
}

// Dial connects a client to the member with that address.
func (c *Cluster) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if m := c.at(addr); m != nil {
		return m.Dial(ctx, network, addr)
	}
	return nil, errors.New("no route to host " + addr)
}

func (c *Cluster) at(addr string) *ClusterNode {
	if i := slices.IndexFunc(c.Members, func(m *ClusterNode) bool { return m.Name == addr }); i >= 0 {
		return c.Members[i]
	}
	return nil
}

// Master returns the member that claims a slot with the highest config epoch. All views end up with
// it.
func (c *Cluster) Master(slot int) (master *ClusterNode) {
	c.change(func() { master = c.master(slot) })
	return master
}

func (c *Cluster) master(slot int) (master *ClusterNode) {
	for _, m := range c.Members {
		if m.owner(slot) == m && (master == nil || m.self().epoch > master.self().epoch) {
			master = m
		}
	}
	return master
}

// Replica returns the first member that follows m, if any.
func (m *ClusterNode) Replica() (replica *ClusterNode) {
	m.cluster.change(func() {
		for _, r := range slices.Backward(m.cluster.Members) {
			if r.self().master == m {
				replica = r
			}
		}
	})
	return replica
}

// SlotOf returns the hash slot of a key or a shard channel.
func SlotOf(key string) int {
	if _, rest, opened := strings.Cut(key, "{"); opened {
		if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
			key = tag
		}
	}
	var crc uint16 // XMODEM
	for i := range len(key) {
		crc ^= uint16(key[i]) << 8
		for range 8 {
			crc = crc<<1 ^ crc>>15*0x1021
		}
	}
	return int(crc) % Slots
}

// Marker returns the marker in a slot.
func (m *ClusterNode) Marker(slot int) (marker string) {
	m.Do(func() {
		for key, v := range m.Keys {
			if isState(key) && SlotOf(key) == slot {
				marker = v.Hash[protocol.MarkerField]
			}
		}
	})
	return marker
}

// StateKey returns the key of the hash that the last call of the lock script used. So Voted,
// Released and Renewed can tell the slot. m.Mu must be held.
func (m *ClusterNode) StateKey() string { return m.state }
