package node

import (
	"sync"
	"sync/atomic"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// While servers move, two names may lead to one of them. The node that connects first keeps it. The
// other one is down, as if its connection had been refused: so the server's vote, clock and
// counters count once, and the wrong name costs one vote.
//
// Over time a server may still answer for several nodes. Its answers therefore carry its identity,
// so that a lock counts it once.

// identities lets at most one node of a group speak for each server. Once the nodes are added it is
// safe for concurrent use.
type identities struct {
	expect func(node int) // tells the voters that a node is about to connect; called under mu
	nodes  []*identity

	mu sync.Mutex // held to change any identity
}

// identity is one node's entry in identities.
type identity struct {
	all  *identities // read-only, like the next two
	name string
	box  *mailbox

	// reached is where the node's name has last led, even if it was refused that server. It is
	// guarded by all.mu.
	reached protocol.ServerID
	claimed atomic.Uint64 // the server that it speaks for; written under all.mu
}

func (ids *identities) add(name string, box *mailbox) *identity {
	id := &identity{all: ids, name: name, box: box}
	ids.nodes = append(ids.nodes, id)
	return id
}

// speakerFor returns the node that speaks for a server; nil if none does.
func (ids *identities) speakerFor(server protocol.ServerID) *identity {
	for _, id := range ids.nodes {
		if server != protocol.UnknownServer && id.server() == server {
			return id
		}
	}
	return nil
}

func (id *identity) server() protocol.ServerID { return protocol.ServerID(id.claimed.Load()) }

// claim makes the node speak for a server, unless another node does. Either way it gives up its
// last one.
func (id *identity) claim(server protocol.ServerID) error {
	id.all.mu.Lock()
	defer id.all.mu.Unlock()
	if id.server() == server {
		return nil
	}
	id.resignLocked()
	id.reached = server
	if speaker := id.all.speakerFor(server); speaker != nil {
		return sameServerAs(speaker.name)
	}
	id.claimed.Store(uint64(server))
	return nil
}

// resign lets other nodes have the server. A broken connection is no reason for that: its requests
// are about to be sent again.
func (id *identity) resign() {
	id.all.mu.Lock()
	defer id.all.mu.Unlock()
	id.resignLocked()
}

// resignLocked passes the server on to a node that was refused it. Requests wait while that node
// connects, so the server misses no vote and no release. id.all.mu must be held.
func (id *identity) resignLocked() {
	server := id.server()
	if server == protocol.UnknownServer {
		return
	}
	id.reached = protocol.UnknownServer // or two nodes would pass a dead server back and forth
	id.claimed.Store(uint64(protocol.UnknownServer))
	for i, next := range id.all.nodes {
		if next.reached == server {
			id.all.expect(i)
			next.box.revive(func() { next.claimed.Store(uint64(server)) })
			return
		}
	}
}

// conflict returns an error if another node's name has led to the same server as this node's.
func (id *identity) conflict() error {
	id.all.mu.Lock()
	defer id.all.mu.Unlock()
	for _, other := range id.all.nodes {
		if other != id && other.reached == id.reached && id.reached != protocol.UnknownServer {
			return sameServerAs(other.name)
		}
	}
	return nil
}

func sameServerAs(name string) error {
	return reason.Text("it is the same server as " + name + ": one server must not vote twice")
}
