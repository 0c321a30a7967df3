package node

import (
	"hash/maphash"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// While servers move, two names may lead to one of them. The node that connects first keeps it. The other one is down, as if its
// connection had been refused: so the server's vote, clock and counters count once, and the wrong name costs one vote.
//
// Over time a server may still answer for several nodes. Its answers therefore carry its identity, see attribution.go in the root package.

var serverSeed = maphash.MakeSeed()

// serverID returns the identity of the process with this run_id.
func serverID(runID string) protocol.ServerID {
	if runID == "" {
		return protocol.UnknownServer
	}
	return protocol.ServerID(maphash.String(serverSeed, runID) | 1)
}

// Server returns the server for which the node speaks; UnknownServer while it is down or idle.
func (n *Node) Server() protocol.ServerID { return protocol.ServerID(n.seat.Load()) }

// Namesake returns an error if another node's name has led to this node's server. Either name may be the wrong one.
func (n *Node) Namesake() error {
	n.seating.Lock()
	defer n.seating.Unlock()
	for _, other := range n.abreast {
		if other != n && other.reached == n.reached && n.reached != protocol.UnknownServer {
			return other.TwinError()
		}
	}
	return nil
}

// WasShared returns whether this node's name and another's have led to one server, at once or in turn, within the restart guard, which no TTL
// exceeds.
func (n *Node) WasShared() bool {
	n.seating.Lock()
	defer n.seating.Unlock()
	return n.clock.Mono() < n.sharedUntil
}

// TwinError returns why another node that reaches this node's server does not count.
func (n *Node) TwinError() error {
	return reason.Text("it is the same server as " + n.name + ": one server must not vote twice")
}

// takeSeat makes the node speak for a server, unless another node does. Either way it gives up its last one.
func (n *Node) takeSeat(id protocol.ServerID) error {
	n.seating.Lock()
	defer n.seating.Unlock()
	if n.Server() == id {
		return nil
	}
	n.leaveSeatLocked()
	n.reached = id
	now, speaker := n.clock.Mono(), n.speakerFor(id)
	for _, other := range n.abreast {
		if other == speaker || other != n && other.hadSeat(id, now) {
			n.sharedUntil = now + n.voters.Guard
			other.sharedUntil = n.sharedUntil
		}
	}
	if speaker != nil {
		return speaker.TwinError()
	}
	n.seat.Store(uint64(id))
	return nil
}

// formerSeat is a server for which a node has spoken. It is remembered for a restart guard.
type formerSeat struct {
	server protocol.ServerID
	until  time.Duration // monotonic
}

// hadSeat returns whether the node has spoken for a server within the restart guard. n.seating must be held.
func (n *Node) hadSeat(id protocol.ServerID, now time.Duration) bool {
	return slices.ContainsFunc(n.formerSeats, func(s formerSeat) bool { return s.server == id && now < s.until })
}

// leaveSeat lets other nodes have the server. A cut connection is no reason: its requests are about to be sent again.
func (n *Node) leaveSeat() {
	n.seating.Lock()
	defer n.seating.Unlock()
	n.leaveSeatLocked()
}

// leaveSeatLocked passes the server on to a node that was refused it. n.seating must be held.
func (n *Node) leaveSeatLocked() {
	id := n.Server()
	if id == protocol.UnknownServer {
		return
	}
	now := n.clock.Mono()
	n.formerSeats = slices.DeleteFunc(n.formerSeats, func(s formerSeat) bool { return s.server == id || now >= s.until })
	n.formerSeats = append(n.formerSeats, formerSeat{id, now + n.voters.Guard})
	n.reached = protocol.UnknownServer // or two nodes would pass a dead server back and forth
	n.seat.Store(uint64(protocol.UnknownServer))
	for _, other := range n.abreast {
		if other.reached == id {
			other.inherit(id)
			return
		}
	}
}

// inherit makes a node that is down connect at once. Requests wait for that, so the server misses no vote and no release.
func (n *Node) inherit(id protocol.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closing {
		n.down = nil
		n.seat.Store(uint64(id))
		n.Wake()
	}
}

// speakerFor returns the node that speaks for a server; nil if none does.
func (n *Node) speakerFor(id protocol.ServerID) *Node {
	for _, other := range n.abreast {
		if id != protocol.UnknownServer && other.Server() == id {
			return other
		}
	}
	return nil
}
