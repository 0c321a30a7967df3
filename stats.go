package redlock

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Stats returns the pool's counters. It never waits for a node.
func (p *Pool) Stats() Stats {
	c := &p.quorum.counters
	s := Stats{
		Acquired: c.acquired.Load(), Denied: c.denied.Load(), NoQuorum: c.noQuorum.Load(),
		Renewed: c.renewed.Load(), RenewalsFailed: c.renewalsFailed.Load(), Refilled: c.refilled.Load(), FencesRaised: c.raised.Load(),
		Lost: c.lost.Load(), Released: c.released.Load(), EventsDropped: p.quorum.events.droppedCount(),
		Held: p.quorum.watchdog.count(), Waiting: int(c.waiting.Load()), MaxLateness: time.Duration(c.maxLateness.Load()),
	}
	for _, a := range p.quorum.watchdog.all() {
		if p.quorum.isDegraded(a) {
			s.Degraded++
		}
		s.OldestHold = max(s.OldestHold, a.workingFor(p.quorum.clock.Now()))
	}
	for i := range p.quorum.nodes {
		n := p.quorum.nodeStats(i)
		n.Steady = n.Votes
		s.Nodes = append(s.Nodes, n)
	}
	return s
}

// Stats are counters since the pool was made, and gauges of this moment.
type Stats struct {
	Acquired       uint64 // locks handed out
	Denied         uint64 // acquire rounds that failed because another holds the resource
	NoQuorum       uint64 // acquire rounds that failed because too few nodes answered
	Renewed        uint64 // renewals, and Extends, that a majority confirmed
	RenewalsFailed uint64 // those that no majority confirmed
	Refilled       uint64 // keys' worth of locks given to nodes that did not have them
	FencesRaised   uint64 // acquires that took a second round trip, because the nodes answered different fences
	Lost           uint64
	Released       uint64 // locks given back by Unlock or Close
	EventsDropped  uint64 // events that a slow Observer or logger did not get

	Held        int           // locks held now
	Degraded    int           // those that a node lacks: one more that loses them could let somebody else in
	OldestHold  time.Duration // age of the oldest lock that is neither unlocked nor lost, except terms of Lead: work that hangs shows here
	Waiting     int           // Lock and MultiLock calls under way
	MaxLateness time.Duration // how much later than planned a renewal began, at worst
	Nodes       []NodeStats   // in the pool's order
}

// NodeStats is one node of Stats.
type NodeStats struct {
	Node        string // address
	Connected   bool
	Down        string        // why it gets no requests; empty while it is up
	Queued      int           // requests that wait for it
	Requests    uint64        // requests that it answered
	Pipelines   uint64        // pipelines sent
	Reconnects  uint64        // connections replaced after they broke
	Timeouts    uint64        // pipelines without an answer in time
	RoundTrip   time.Duration // of the last pipeline
	Votes       bool          // it has a vote; always true while it is up where WithRestartGuard is 0
	NoVote      string        // why it has none; empty while it has
	VotesIn     time.Duration // what is left of its restart guard; 0 unless it waits for its vote
	Clock       ClockStats    // its clock, by the readings of the last seconds; zero where WithRestartGuard is 0
	Subscribed  bool          // it tells us when it is the turn of one of our calls; false while none waits
	UndoPending int           // tokens that it may hold although nobody wants them
	Undone      uint64        // tokens taken back by the undo list
	UndoDropped uint64        // tokens that the full undo list had to forget; they run out with their TTL

	// Deprecated: Use Votes, which has the same value.
	Steady bool
}

// ClockStats compares a node's clock with this machine's, by the last readings.
type ClockStats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong: half a round trip
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}

// counters are what Stats shows of locks.
type counters struct {
	acquired, denied, noQuorum, renewed, renewalsFailed, lost, released atomic.Uint64
	refilled, raised                                                    atomic.Uint64
	waiting                                                             atomic.Int64
	maxLateness                                                         atomic.Int64
}

// isDegraded returns whether a node lacks a held lock although it had time to get it.
func (q *quorum) isDegraded(a *acquisition) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.phase == held && a.coverage.complete && a.kind != inTransit && a.holding(q.clock.Now(), q.voters.Votes) < len(a.grants)
}

// workingFor returns the age of a held lock that has a handle; 0 for others, and for a leader, who is meant to keep its lock.
func (a *acquisition) workingFor(now clock.Instant) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.phase != held || a.users == nil || a.leads {
		return 0
	}
	return clock.Elapsed(a.began, now)
}

// nodeStats returns what Stats shows of node i.
func (q *quorum) nodeStats(i int) NodeStats {
	n := q.nodes[i].Counts()
	s := NodeStats{
		Node: q.voters.Nodes[i], Connected: n.Connected, Queued: n.Queued, Requests: n.Requests, Pipelines: n.Pipelines, Reconnects: n.Reconnects,
		Timeouts: n.Timeouts, RoundTrip: n.RoundTrip, UndoPending: n.UndoPending, Undone: n.Undone, UndoDropped: n.UndoDropped,
		Clock: ClockStats(q.voters.Voter(i).ClockStats()), Votes: q.voters.Votes(i), VotesIn: q.voters.VotesIn(i), Subscribed: q.lines.Subscribed(i),
	}
	if n.Down != nil {
		s.Down = n.Down.Error()
	}
	if why := q.voters.Why(i); why != nil {
		s.NoVote = why.Error()
	}
	return s
}
