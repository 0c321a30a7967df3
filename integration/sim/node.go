package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// node is what has a vote: a host of its own, or a slot of a cluster. The checks ask master for its
// data, so they hold for both.
type node struct {
	*host // nil in a cluster
	w     *world
	name  string

	slot   protocol.Slot // zero outside a cluster
	copies []*process    // the slot on each of the cluster's hosts

	trouble time.Duration // until when a fault is felt; guarded by the checker's mutex

	dead     atomic.Bool // for the rest of the schedule
	votes    record
	restored atomic.Pointer[process] // the last old master that was given its vote
	// strayName is the last name of another node that has led here. Its connections may remain.
	strayName atomic.Pointer[strayName]

	// Guarded by the host's mutex.
	keys   map[string]peer.Value // the last snapshot
	fields map[string]string
	behind bool // it has lost counters, and had no vote since
}

// newNode returns a node with a host of its own.
func newNode(w *world, i int) *node {
	name := fmt.Sprintf("n%d:6379", i+1)
	n := &node{host: w.addHost(name, peer.NewServer()), w: w, name: name, votes: newRecord()}
	n.listen(n.present)
	if w.plan.Ahead {
		for _, name := range slices.Concat(shared, rare) {
			n.Fields[strconv.Itoa(int(stripe(name)))] = fmt.Sprintf("%016d", w.epoch.Add(3*time.Hour).UnixMicro())
		}
	}
	if w.plan.Bounded {
		n.Info["connected_slaves"] = "2"
	}
	if w.plan.Bounded && !w.plan.Stock {
		n.Info["min_slaves_good_slaves"] = "2"
	}
	if i < w.plan.Nodes && !w.plan.BestEffort {
		n.Clear() // nothing is held yet
	}
	n.keys, n.fields = n.Server.Snapshot()
	return n
}

// master returns the host that has the node's data now.
func (n *node) master() *host {
	if c := n.w.cluster; c != nil {
		return c.host(c.master(n))
	}
	return n.host
}

// keyspace returns the names that the node's servers have for our keys.
func (n *node) keyspace() protocol.Keyspace { return n.slot.Keys(prefix) }

// Tokens returns who has a key. Like all methods of a node, it takes the key without a hash tag.
func (n *node) Tokens(key string) []string { return n.master().Tokens(n.slot.Tag + key) }

// delete deletes a key.
func (n *node) delete(key string) {
	m := n.master()
	m.Do(func() { delete(m.Keys, n.slot.Tag+key) })
}

// state returns the node's hash on a server, with the marker and the counters. The server's mutex
// must be held.
func (n *node) state(s *peer.Server) map[string]string {
	v, _ := s.Get(n.keyspace().State())
	return v.Hash
}

// marker returns the node's marker on a server.
func (n *node) marker(s *peer.Server) (m protocol.Marker) {
	s.Do(func() { m = protocol.Marker(n.state(s)[protocol.MarkerField]) })
	return m
}

// keeps says which data a restarted server still has.
type keeps int

const (
	nothing keeps = iota
	everything
	snapshot // of some time ago
	keysGone // the counters, but neither keys nor marker
)

// start starts a new process.
func (n *node) start(k keeps) {
	if k == snapshot {
		n.noteRevived(n.keys)
	}
	n.Restart(k == everything || k == keysGone)
	if name := n.strayName.Load(); name != nil && name.repaired.Load() {
		n.strayName.Store(nil)
	}
	p := n.now()
	p.lapsed.Store(int64(n.w.now()))
	n.listen(p)
	switch k {
	case snapshot:
		n.Do(func() { maps.Copy(n.Keys, n.keys); maps.Copy(n.Fields, n.fields) })
	case keysGone:
		n.Do(func() { clear(n.Keys); delete(n.Fields, protocol.MarkerField) })
	}
	n.open()
}

// noteRevived notes the released tokens that old keys bring back; if clocks were set, any of them
// may live for longer. It returns the tokens that those keys displace.
func (n *node) noteRevived(old map[string]peer.Value) (displaced []string) {
	for key := range old {
		var now, then []string
		n.Do(func() { now, then = n.TokensIn(n.Keys, key, n.Now()), n.TokensIn(old, key, time.Time{}) })
		for _, token := range then {
			if !slices.Contains(now, token) || n.w.wrong.Load() {
				n.votes.change(token, func(v *votes) { v.back = true })
			}
		}
		for _, token := range now {
			if !slices.Contains(then, token) {
				displaced = append(displaced, token)
			}
		}
	}
	return displaced
}

// flush does FLUSHALL.
func (n *node) flush() {
	n.Flush()
	n.now().lapsed.Store(int64(n.w.now()))
}

// save takes a snapshot for later.
func (n *node) save() { n.keys, n.fields = n.Snapshot() }

// mend brings the process back, with what it has, and without errors.
func (n *node) mend() {
	n.frozen.open()
	n.Do(func() { clear(n.Errs) })
	n.setRefuse(false)
	if n.isDown() {
		n.start(everything)
	}
}

// mayVote returns whether the node's marker gives it a vote in its present run.
func (n *node) mayVote() bool { return n.hasVote(n.master().Server) }

func (n *node) hasVote(s *peer.Server) (yes bool) {
	s.Do(func() {
		marker := protocol.Marker(n.state(s)[protocol.MarkerField])
		yes = marker.IsVote() && marker.Run() == protocol.NewRun(s.Run, s.Promoted)
	})
	return yes
}

// voter returns the server that votes for the node: the master, or an old one whose wait ended
// after it was replaced; nil if neither does.
func (n *node) voter() *peer.Server {
	if n.mayVote() {
		return n.master().Server
	}
	if p := n.restored.Load(); p != nil && !p.over.Load() && p.replaced.ago() <= n.w.plan.Failover {
		return p.server()
	}
	return nil
}

// forgot notes that the node loses counters.
func (n *node) forgot() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.behind = true
}

// lacks returns whether the node may lack counters that it had.
func (n *node) lacks() bool {
	votes := n.mayVote()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.behind = n.behind && (!votes || n.down)
	return n.behind
}
