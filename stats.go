package redlock

import (
	"cmp"
	"time"
)

// Stats returns the pool's counters. It never waits for a node.
//
// A pool that has not been used for a minute disconnects, and sees no new fault until its next use.
// But a call of Stats that shows a dead or unsuitable server counts as a use, so monitoring follows
// that fault until it is repaired.
func (p *Pool) Stats() Stats {
	c := &p.report.counters
	s := Stats{
		Acquired: c.acquired.Load(), Denied: c.denied.Load(), NoQuorum: c.noQuorum.Load(),
		Renewed: c.renewed.Load(), RenewalsFailed: c.renewalsFailed.Load(), Refilled: c.refilled.Load(), FencesRaised: c.raised.Load(),
		Lost: c.lost.Load(), Released: c.released.Load(), EventsDropped: p.report.events.droppedCount(),
		Held: p.env.Held(), Waiting: int(c.waiting.Load()), MaxLateness: time.Duration(c.maxLateness.Load()),
	}
	for _, a := range p.watchdog.locks.All() {
		inUseFor, degraded := a.Gauges()
		if degraded {
			s.Degraded++
		}
		if !a.Leads { // a leader is meant to keep its lock
			s.OldestHold = max(s.OldestHold, inUseFor)
		}
	}
	for i := range p.nodes.All {
		n := p.nodeStats(i)
		n.Steady = n.Votes
		s.Nodes = append(s.Nodes, n)
	}
	p.nodes.FollowFaults()
	return s
}

// Stats are counters since the pool was made, and gauges of this moment.
type Stats struct {
	Acquired       uint64 // locks handed out
	Denied         uint64 // acquire rounds that failed because others hold the resource, or contend for it
	NoQuorum       uint64 // acquire rounds that failed because too few nodes answered, and not because the caller gave up
	Renewed        uint64 // renewals, and Extends, that a majority confirmed
	RenewalsFailed uint64 // those that no majority confirmed
	Refilled       uint64 // times that a held lock was written to a node that lacked it
	FencesRaised   uint64 // acquires that took a second round trip, because the nodes answered different fences
	Lost           uint64
	Released       uint64 // locks given back by Unlock or Close
	EventsDropped  uint64 // events that a slow Observer or logger did not get

	Held        int           // locks held now, and the finished minimum holds that the pool renews
	Degraded    int           // held locks that are not on all nodes; Lock.Margin says how many more nodes may forget one
	OldestHold  time.Duration // age of the oldest lock that is neither unlocked nor lost, except terms of Lead: work that hangs shows here
	Waiting     int           // Lock, RLock and MultiLock calls under way
	MaxLateness time.Duration // how much later than planned a renewal began, at worst
	Nodes       []NodeStats   // in the pool's order
}

// NodeStats is one node of Stats.
type NodeStats struct {
	Node        string        // address
	Connected   bool          // it has a connection, and requests are sent on it
	Down        string        // why it gets no requests; empty while it is up
	Queued      int           // requests that wait for it
	Requests    uint64        // requests that it answered
	Pipelines   uint64        // pipelines sent
	Reconnects  uint64        // connections replaced after they broke
	Timeouts    uint64        // pipelines without an answer in time
	RoundTrip   time.Duration // of the last pipeline
	Votes       bool          // it has a vote, and its server does not refuse locks, as with a full disk
	NoVote      string        // why it has none; empty while it has
	VotesIn     time.Duration // what is left of its restart delay; 0 unless it waits for its vote
	Clock       ClockStats    // its clock, by the readings of the last seconds; zero where WithRestartGuard is 0
	Subscribed  bool          // it tells us when it is the turn of one of our calls; false while none waits
	UndoPending int           // releases that it has yet to confirm, and that the pool repeats
	Undone      uint64        // releases that it has confirmed after they were repeated
	UndoDropped uint64        // releases given up because too many were pending; their keys expire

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

// nodeStats returns what Stats shows of node i.
func (p *Pool) nodeStats(i int) NodeStats {
	n := p.nodes.All[i].Counts()
	s := NodeStats{
		Node: p.voters.Nodes[i], Connected: n.Connected, Queued: n.Queued, Requests: n.Requests, Pipelines: n.Pipelines, Reconnects: n.Reconnects,
		Timeouts: n.Timeouts, RoundTrip: n.RoundTrip, UndoPending: n.UndoPending, Undone: n.Undone, UndoDropped: n.UndoDropped,
		Clock: ClockStats(p.voters.Voter(i).ClockStats()), Votes: p.voters.Votes(i), VotesIn: p.voters.VotesIn(i), Subscribed: p.lines.Subscribed(i),
	}
	if n.Down != nil {
		s.Down = n.Down.Error()
	}
	if why := cmp.Or(p.voters.Why(i), p.voters.Refusal(i)); why != nil {
		s.Votes, s.NoVote = false, why.Error()
	}
	return s
}
