package node

import (
	"hash/maphash"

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
	if speaker := n.speakerFor(id); speaker != nil {
		return speaker.TwinError()
	}
	n.seat.Store(uint64(id))
	return nil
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
	n.reached = protocol.UnknownServer // or two nodes would pass a dead server back and forth
	n.seat.Store(uint64(protocol.UnknownServer))
	for _, other := range n.abreast {
		if other.reached == id {
			n.voters.Expect(other.index)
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
