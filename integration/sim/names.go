package sim

import (
	"sync/atomic"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// misnaming lets a node's name lead to another node of the list, as when a pod's address is reused.
// That may cost its own vote only.
var misnaming = fault{"name leads to another node", 2, func(x *nemesis) bool {
	n, other, d := x.node(), pick(x.rng, x.w.nodes), x.spell()
	if other == n {
		return false
	}
	x.w.during(d, n.misname(other, x.links(n.host)))
	return true
}}

// misname breaks the node's connections. New ones over these links go to another server, until
// repair is called.
func (n *node) misname(other *node, links []*link) (repair func()) {
	name := &strayName{of: n, seat: n.w.parseRoster(n.roster(n.Server)).Own.Seat}
	other.strayName.Store(name)
	for _, l := range links {
		n.w.logf("  ! for %s, %s leads to %s", l.c.name, n.name, other.name)
		l.astray.Store(l.c.links[other.index])
	}
	n.cut(n.now())
	return func() {
		name.repaired.Store(true)
		for _, l := range links {
			l.astray.Store(nil)
		}
	}
}

// strayName is a node's name that has led to another node's server.
type strayName struct {
	of       *node
	seat     int         // of its own server
	repaired atomic.Bool // only connections from before lead astray
}

// successorOf returns the nodes for which clients may take the waiting server s of n. One is n. But
// an empty server takes the seat of whichever name leads to it, and then looks like a restart of
// that node. Assumption 6 of docs/safety.md rules that out. The server's mutex must be held.
func (n *node) successorOf(s *peer.Server) []*node {
	if name := n.strayName.Load(); name != nil {
		if own := n.w.parseRoster(n.state(s)[protocol.RosterField]).Own; own.Run == 0 || own.Seat == name.seat {
			return []*node{n, name.of}
		}
	}
	return []*node{n}
}
