package sim

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

// host is the server that an address leads to: a single one, the master of a replicated group, or a
// member of a cluster.
type host struct {
	*peer.Server // the present process's
	w            *world
	index        int
	name         string
	clock        time.Duration // how far its clock was set off at the start

	frozen gate // its processes stand still

	mu      sync.Mutex // guards the fields below
	present *process
	former  *process      // a master that has become a replica; nil if there is none
	down    bool          // no process: connections are refused
	refuse  bool          // the process takes no new connections
	back    time.Duration // when its clock was last set back; 0: never
	idle    time.Duration // when it will have done all work that has arrived so far

	// unwell is until when a fault of one of the host's nodes is felt. It is guarded by the
	// checker's mutex.
	unwell time.Duration
}

// process is one server process. Packets to a process that is over are lost. In a cluster, a node
// also has one for its slot on each host.
type process struct {
	// lapsed is when the process began, or was flushed: it may have forgotten what was there
	// before.
	lapsed atomic.Int64
	// at is its data; a failover gives the node's own server to the promoted replica.
	at       atomic.Pointer[peer.Server]
	marking  atomic.Pointer[[]string] // the request that has last changed its marker
	marked   moment                   // it has last got a nonce
	claimed  moment                   // it has last claimed a seat
	replaced moment                   // a replica was promoted in its place
	frozen   gate                     // it alone stands still
	over     atomic.Bool
	// conns are in order of arrival, because they are cut in it: the order of a map differs in each
	// process. They are guarded by host.mu.
	conns []net.Conn
}

func newProcess(s *peer.Server, lapsed time.Duration) *process {
	p := &process{}
	p.at.Store(s)
	p.lapsed.Store(int64(lapsed))
	return p
}

func (p *process) server() *peer.Server { return p.at.Load() }

// addHost gives a server an address, and a clock of its own.
func (w *world) addHost(name string, s *peer.Server) *host {
	h := &host{Server: s, w: w, index: len(w.hosts), name: name, present: newProcess(s, -time.Hour)}
	r := w.rng(actorNode, h.index)
	h.clock = between(r, -w.plan.Clocks, w.plan.Clocks) // servers' clocks show different times
	h.Step(h.clock)
	h.Speed(w.plan.Rate + (r.Float64()*2-1)*0.001) // at nearly the same rate
	w.hosts = append(w.hosts, h)
	return h
}

// wait waits until the process runs. It returns false if the process is over.
func (h *host) wait(p *process) bool {
	h.frozen.pass(always)
	p.frozen.pass(always)
	return !p.over.Load()
}

// toil has the host work on a packet when it has arrived, and returns a function that waits for the
// end of that. The host goes by the order of arrival, for all clients together. If connections took
// turns by packets, one with small ones would get next to nothing beside one with large ones; a
// real server reads the same number of bytes from each.
func (h *host) toil(k *packet) (wait func()) {
	if h.w.plan.Work == 0 {
		return func() {}
	}
	var work time.Duration
	for _, args := range k.commands {
		work += time.Duration(peer.Requests(args)) * h.w.plan.Work
	}
	done := make(chan time.Duration, 1)
	time.AfterFunc(time.Until(k.due), func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.idle = max(h.idle, h.w.now()) + work
		done <- h.idle
	})
	return func() {
		end := <-done
		time.Sleep(end - h.w.now())
	}
}

// now returns the present process.
func (h *host) now() *process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.present
}

var errRefused = syscall.ECONNREFUSED

// admit accepts a connection. It goes to the old master if that is given and still runs, otherwise
// to the present one.
func (h *host) admit(c net.Conn, old *process) (*process, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.present
	if old != nil && !old.over.Load() {
		p = old
	} else if h.down {
		return nil, errRefused
	}
	if h.refuse {
		return nil, errRefused
	}
	p.conns = append(p.conns, c)
	return p, nil
}

func (h *host) dismiss(p *process, c net.Conn) {
	_ = c.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(other net.Conn) bool { return other == c })
}

// cut closes all connections of a process; what arrived before is still executed.
func (h *host) cut(p *process) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// crash ends the present process.
func (h *host) crash() {
	h.mu.Lock()
	p := h.present
	h.present = newProcess(h.Server, h.w.now())
	h.down = true
	h.mu.Unlock()
	h.frozen.open()
	h.end(p)
}

// end ends a process.
func (h *host) end(p *process) {
	p.over.Store(true)
	p.frozen.open()
	h.cut(p)
}

// open lets the present process take connections.
func (h *host) open() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down = false
}

func (h *host) isDown() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.down
}

func (h *host) setRefuse(on bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.refuse = on
}

// setBack sets the clock back by d.
func (h *host) setBack(d time.Duration) {
	h.Step(-d)
	h.noteSetBack()
}

func (h *host) noteSetBack() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.back = h.w.now()
}

// setBackAgo returns how long ago the clock was last set back.
func (h *host) setBackAgo() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.back == 0 {
		return forGood
	}
	return h.w.now() - h.back
}

// wasSetBack returns whether the clock was ever set back. Then it may let in requests although
// their latest second is over.
func (h *host) wasSetBack() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.back > 0
}
