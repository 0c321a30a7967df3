package sim

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/protocol"
)

// node is the server that a name leads to: a single one, or the master of a replicated group.
type node struct {
	*peer.Server // the present master's
	w            *world
	index        int
	name         string
	clock        time.Duration // how far its clock was set off at the start

	frozen gate // its processes stand still

	trouble time.Duration // until when a fault is felt; guarded by the checker's mutex

	votes    record
	restored atomic.Pointer[process] // the last old master that was given its vote

	mu      sync.Mutex // guards the fields below
	present *process
	former  *process              // a master that has become a replica; nil if there is none
	down    bool                  // no process: connections are refused
	refuse  bool                  // the process takes no new connections
	keys    map[string]peer.Value // the last snapshot
	fields  map[string]string
	back    time.Duration // when its clock was last set back; 0: never
	behind  bool          // it has lost counters, and had no vote since
	idle    time.Duration // when it will have done all work that has arrived so far
}

// process is one server process. Packets to a process that is over are lost.
type process struct {
	lapsed   atomic.Int64                // when it began, or was flushed: it may have forgotten what was there before
	at       atomic.Pointer[peer.Server] // its data; a failover gives the node's own server to the promoted replica
	marked   moment                      // it has last got a nonce
	replaced moment                      // a replica was promoted in its place
	frozen   gate                        // it alone stands still
	over     atomic.Bool
	conns    []net.Conn // in order of arrival, because they are cut in it: the order of a map differs in each process. Guarded by node.mu
}

func newProcess(s *peer.Server, lapsed time.Duration) *process {
	p := &process{}
	p.at.Store(s)
	p.lapsed.Store(int64(lapsed))
	return p
}

func (p *process) server() *peer.Server { return p.at.Load() }

func newNode(w *world, i int) *node {
	n := &node{Server: peer.NewServer(), w: w, index: i, name: fmt.Sprintf("n%d:6379", i+1), votes: newRecord()}
	n.present = newProcess(n.Server, -time.Hour)
	n.listen(n.present)
	r := w.rng(actorNode, i)
	n.clock = between(r, -w.plan.Clocks, w.plan.Clocks) // servers' clocks show different times
	n.Step(n.clock)
	n.Speed(w.plan.Rate + (r.Float64()*2-1)*0.001) // at nearly the same rate
	if w.plan.Ahead {
		for _, name := range slices.Concat(shared, rare) {
			n.Fields[strconv.Itoa(int(stripe(name)))] = fmt.Sprintf("%016d", w.epoch.Add(3*time.Hour).UnixMicro())
		}
	}
	if w.plan.Bounded {
		n.Info["connected_slaves"], n.Info["min_slaves_good_slaves"] = "2", "2"
	}
	if i < w.plan.Nodes {
		n.Clear() // nothing is held yet
	}
	n.keys, n.fields = n.Server.Snapshot()
	return n
}

// wait waits until the process runs. It returns false if the process is over.
func (n *node) wait(p *process) bool {
	n.frozen.pass(always)
	p.frozen.pass(always)
	return !p.over.Load()
}

// toil waits until the node has done all earlier work, and this packet. It does one thing after the other, for all clients together.
func (n *node) toil(packet [][]string) {
	if n.w.plan.Work == 0 {
		return
	}
	requests := 0
	for _, args := range packet {
		requests += peer.Requests(args)
	}
	n.mu.Lock()
	n.idle = max(n.idle, n.w.now()) + time.Duration(requests)*n.w.plan.Work
	wait := n.idle - n.w.now()
	n.mu.Unlock()
	time.Sleep(wait)
}

// now returns the present process.
func (n *node) now() *process {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.present
}

var errRefused = errors.New("connection refused")

// admit accepts a connection. It goes to the old master if that is given and still runs, otherwise to the present one.
func (n *node) admit(c net.Conn, old *process) (*process, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.present
	if old != nil && !old.over.Load() {
		p = old
	} else if n.down {
		return nil, errRefused
	}
	if n.refuse {
		return nil, errRefused
	}
	p.conns = append(p.conns, c)
	return p, nil
}

func (n *node) dismiss(p *process, c net.Conn) {
	_ = c.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(other net.Conn) bool { return other == c })
}

// cut closes all connections of a process; what arrived before is still executed.
func (n *node) cut(p *process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// crash ends the present process.
func (n *node) crash() {
	n.mu.Lock()
	p := n.present
	n.present = newProcess(n.Server, n.w.now())
	n.down = true
	n.mu.Unlock()
	n.frozen.open()
	n.end(p)
}

// end ends a process.
func (n *node) end(p *process) {
	p.over.Store(true)
	p.frozen.open()
	n.cut(p)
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
	p := n.now()
	p.lapsed.Store(int64(n.w.now()))
	n.listen(p)
	switch k {
	case snapshot:
		n.Do(func() { maps.Copy(n.Keys, n.keys); maps.Copy(n.Fields, n.fields) })
	case keysGone:
		n.Do(func() { clear(n.Keys); delete(n.Fields, protocol.MarkerField) })
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.down = false
}

// noteRevived notes the released tokens that old keys bring back; if clocks were set, any of them may live for longer. It returns the
// tokens that those keys displace.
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

func (n *node) isDown() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down
}

// mend brings the process back, with what it has, and without errors.
func (n *node) mend() {
	n.frozen.open()
	n.Do(func() { clear(n.Errs) })
	n.mu.Lock()
	n.refuse = false
	down := n.down
	n.mu.Unlock()
	if down {
		n.start(everything)
	}
}

// mayVote returns whether the node's marker gives it a vote in its present run.
func (n *node) mayVote() bool { return hasVote(n.Server) }

func hasVote(s *peer.Server) (yes bool) {
	s.Do(func() {
		marker := protocol.Marker(s.Fields[protocol.MarkerField])
		yes = marker.IsVote() && marker.Run() == protocol.NewRun(s.Run, s.Promoted)
	})
	return yes
}

// voter returns the server that votes for the node: the master, or an old one whose wait ended after it was replaced; nil if neither does.
func (n *node) voter() *peer.Server {
	if n.mayVote() {
		return n.Server
	}
	if p := n.restored.Load(); p != nil && !p.over.Load() && p.replaced.ago() <= n.w.plan.Failover {
		return p.server()
	}
	return nil
}

func (n *node) setRefuse(on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refuse = on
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

// setBack sets the clock back by d.
func (n *node) setBack(d time.Duration) {
	n.Step(-d)
	n.noteSetBack()
}

func (n *node) noteSetBack() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.back = n.w.now()
}

// wasSetBack returns whether the clock was ever set back. Then it may let in requests although their latest second is over.
func (n *node) wasSetBack() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.back > 0
}
