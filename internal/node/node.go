// Package node sends what is asked of one Redis server, and answers every request exactly once.
//
// A node has three queues, shared under a mutex, and one goroutine. That one, Run, alone owns the voter and what is in flight, and writes to
// the connection. A second one only reads replies. Dialers and subscriptions have goroutines and connections of their own.
//
//	Submit --> renewals --+
//	       --> releases --+--> a window of pipelines --> Handler.Answered
//	       --> acquires --+             |
//	                                    +--> what may still have to be undone --> undo list --> released later
//
// Renewals leave first, and have room of their own in the window, so no number of callers costs a held lock. A request's time begins when it
// leaves.
//
// A request passes queue.go, flight.go, window.go and proof.go. If it gets no answer, it passes failure.go and undo.go instead of proof.go.
package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// Node is one Redis server that votes.
type Node struct {
	index       int    // set by New, then read-only, like the fields below
	name        string // address without credentials
	opts        *redis.Options
	slot        protocol.Slot
	cluster     *Cluster // nil for a standalone server; set by FollowSlot
	route       Route
	timeout     time.Duration // of every exchange, and between probes
	clock       clock.Clock
	maxClockAge time.Duration // how old a reading of the clock may grow
	events      Events
	voters      *voters.Voters
	state       string      // key of the hash with the node's marker and fence counters, without a slot's tag
	abreast     []*Node     // all nodes of the pool; set by KeepAbreast
	seating     *sync.Mutex // shared by them: held to take a seat, and guards reached
	arrears     *Arrears    // shared by them
	wake        chan struct{}
	ended       chan struct{} // closed when Run has ended
	dialers     dialers       // for requests
	subscribers dialers       // for the subscription
	visitors    dialers       // for sessions

	mu      sync.Mutex // guards the fields below
	queues  queues
	room    int   // in the window, as Run saw it last
	down    error // why the node gets no requests; nil while it is up
	closing bool  // nothing new is accepted
	closeBy clock.Mono
	undos   undoList

	reached protocol.ServerID // where its name has last led; guarded by seating

	// Only for the goroutine of Run.
	voter           *voters.Voter
	conn            *conn
	window          *window // of conn
	pace            pacer
	alarm           alarm
	cuts            recentCount
	server          serverClock // written under mu, because Submit reads it
	probeAt         clock.Mono  // when a node that is down is tried next
	clockAskedAt    clock.Mono  // when the clock was last asked for, read or not
	clockStale      bool        // a request came too late by the server's clock: read it at once
	undoPausedUntil clock.Mono  // no undo before this instant: the server refused one; 0 if it did not
	reconnect       bool        // an idle connection broke: make a new one before the next caller needs it
	dialing         *dialing    // nil while no connection is being made
	lookup          lookup
	queueDoubt      queueDoubt
	reportedLost    bool // the operator knows that it is out of reach
	voterDue        bool // there is something to do for the node's vote

	// What is in flight; only for the goroutine of Run, too.
	flights      fifo[*flight]
	again        fifo[*Request] // cut off or refused: they leave before the queues
	heldUntil    uint64         // nothing leaves the queues before the flight with this number has landed
	lastBlocking uint64         // number of the last flight with that cargo
	lastUpkeep   uint64         // likewise
	scriptLost   bool           // the next calls need SCRIPT LOAD before them
	loadedBy     uint64         // the last flight that left before that
	justAnswered int            // requests of the last flight
	noYieldUntil clock.Mono     // see letCallersCatchUp
	spare        []*flight      // kept for their memory, like the next two
	args         []any
	answers      []answer

	strays       strays
	timeless     atomic.Bool          // its dialer's connections ignore deadlines
	lastUse      atomic.Int64         // when conn was last used, on the clock that counts suspension, since the epoch
	live         atomic.Pointer[conn] // the same as conn, for those who may only close it
	seat         atomic.Uint64        // see Server
	backlog      atomic.Int64         // acquires that have no room in the window; written under mu
	served       atomic.Uint64
	pipelines    atomic.Uint64
	reconnects   atomic.Uint64
	timeouts     atomic.Uint64
	undone       atomic.Uint64
	undoDropped  atomic.Uint64
	roundTrip    atomic.Int64 // of the last exchange
	distance     atomic.Int64 // the shortest recent round trip
	clockAtEpoch atomic.Int64 // the server's clock, in microseconds, at the pool's epoch; 0 while unknown
}

// New makes node i of vs. Start Run next.
func New(i int, r Route, vs *voters.Voters, ev Events) *Node {
	return &Node{index: i, name: vs.Nodes[i], route: r, opts: ClientOptions(r.Options, vs.Timeout),
		slot: vs.Slot(i), timeout: vs.Timeout, clock: vs.Clock,
		events: ev, maxClockAge: vs.MaxClockAge(), arrears: new(Arrears), voters: vs, voter: vs.Voter(i), state: vs.Keys.State(),
		wake: make(chan struct{}, 1), ended: make(chan struct{}),
		dialers: make(dialers, maxDialers), subscribers: make(dialers, maxDialers), visitors: make(dialers, maxDialers),
		seating: new(sync.Mutex), pace: pacer{timeout: vs.Timeout, limit: firstWork}, room: firstWork}
}

// Wake wakes the node's goroutine, if there is something to send.
func (n *Node) Wake() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// Close lets the node finish its queue and its undo list, until the given time. Then its goroutine ends.
func (n *Node) Close(giveUp clock.Mono) {
	n.mu.Lock()
	n.closing, n.closeBy = true, giveUp
	n.mu.Unlock()
	n.Wake()
}

// Abort breaks what is in flight, however long its connection would let it last.
func (n *Node) Abort() {
	if c := n.live.Load(); c != nil {
		_ = c.wire.Close()
	}
}

// Done is closed when Run has ended.
func (n *Node) Done() <-chan struct{} { return n.ended }

// Run sends what is submitted, and keeps the connection, the clock and the undo list. It ends after Close.
func (n *Node) Run() {
	defer close(n.ended)
	defer n.finish()
	defer n.alarm.stop()
	for {
		n.land()
		wait, ok := n.untilNext()
		if !ok {
			return
		}
		if wait > 0 {
			n.sleep(wait)
			continue
		}
		if n.isIdle() {
			n.disconnectIdle()
			continue
		}
		n.replaceSilent()
		if n.conn == nil {
			n.connect()
			continue
		}
		if n.voterDue {
			if n.voter.Step(n); n.conn == nil {
				continue
			}
		}
		n.sendDue()
		n.followName()
		n.followToken()
	}
}

// untilNext returns how long there is nothing to do. ok is false once the node is closed and done.
func (n *Node) untilNext() (time.Duration, bool) {
	now, heldBack := n.clock.Mono(), n.heldBack()
	n.mu.Lock()
	defer n.mu.Unlock()
	due := n.batchDueLocked(heldBack)
	if n.closing {
		if n.queues.len()+n.again.len()+n.flights.len()+n.undos.len() == 0 || now >= n.closeBy {
			return 0, false
		}
		due = min(due, n.closeBy)
	}
	n.voterDue = !n.closing && n.conn != nil && now >= n.voter.Next()
	switch {
	case n.down != nil && n.closing:
		due = min(n.probeAt, n.closeBy)
	case n.down != nil:
		due = n.probeAt
	case n.conn == nil && (n.reconnect || n.voters.Started()):
		due = atOnce
	case n.conn == nil:
		due = min(due, n.undoDueLocked())
	case n.closing:
		due = min(due, n.upkeepDueLocked())
	default:
		due = min(due, n.upkeepDueLocked(), n.voter.Next())
	}
	return due.Sub(now), true
}

// IsUp returns whether the node accepts requests.
func (n *Node) IsUp() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.down == nil
}

// Counts is what Stats shows of a node's connection and queues.
type Counts struct {
	Connected   bool
	Down        error // why it gets no requests; nil while it is up
	Queued      int   // requests that wait to be sent
	Requests    uint64
	Pipelines   uint64
	Reconnects  uint64
	Timeouts    uint64
	RoundTrip   time.Duration // of the last pipeline
	UndoPending int           // tokens that the node may still hold although nobody wants them
	Undone      uint64
	UndoDropped uint64
}

// Counts returns the node's counters.
func (n *Node) Counts() Counts {
	owed := n.arrears.prune(n)
	n.mu.Lock()
	defer n.mu.Unlock()
	return Counts{
		Connected: n.live.Load() != nil, Down: n.down, Queued: n.queues.len(),
		Requests: n.served.Load(), Pipelines: n.pipelines.Load(), Reconnects: n.reconnects.Load(),
		Timeouts: n.timeouts.Load(), RoundTrip: time.Duration(n.roundTrip.Load()),
		UndoPending: n.undos.len() + owed, Undone: n.undone.Load(), UndoDropped: n.undoDropped.Load(),
	}
}

// PutForward prepares the node for a jump of our own clock: pending undos must not look expired, and the server's clock was read that
// much earlier.
func (n *Node) PutForward(jump time.Duration) {
	n.arrears.extend(n, jump)
	n.mu.Lock()
	n.undos.extend(jump)
	n.mu.Unlock()
	if n.clockAtEpoch.Load() != 0 {
		n.clockAtEpoch.Add(-jump.Microseconds())
	}
}

// DialTimeout returns how long the user's client may take to connect.
func (n *Node) DialTimeout() time.Duration { return n.opts.DialTimeout }
