package node

import (
	"net"
	"net/netip"
	"time"
)

// A connection outlives the DNS record by which it was made. So a node with a host name dials again now and then, beside the connection
// that works, and moves if the name leads to another server. It asks no resolver: only the user's dialer knows what a name means.
//
// A server that lives on after its name has moved is like a replaced master: its successor bridges locks and gets its vote on the
// assumption that the old one serves nobody for longer than F.

const (
	longestLookupPause = 30 * time.Second
	lookUpInDoubt      = 5 * time.Second // between lookups of a node that does not vote, or that may have another node's server
)

// lookupPause returns the time between lookups of a node that votes. It leaves a third of F for the dial and for DNS caches.
func lookupPause(failover time.Duration) time.Duration {
	if failover == 0 {
		return longestLookupPause
	}
	return min(max(failover/3*2, time.Second), longestLookupPause)
}

// lookup is the state of those dials.
type lookup struct {
	enabled bool          // the node's address has a host name
	last    time.Duration // when the name was last used; monotonic
	dialing *dialing      // nil: none is under way
}

func hasHostName(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	_, notAnIP := netip.ParseAddr(host)
	return err == nil && notAnIP != nil && host != "" && host != "localhost"
}

// followName starts a lookup if one is due, or acts on its result. It never waits, and needs no timer: a connected node reads its
// server's clock every second.
func (n *Node) followName() {
	l := &n.lookup
	if n.cluster != nil && n.conn != nil {
		n.followSlot()
	}
	if !l.enabled || n.cluster != nil {
		return
	}
	if l.dialing == nil {
		if n.lookupDue() {
			l.last, l.dialing = n.clock.Mono(), n.dialInBackground(n.dialers)
		}
		return
	}
	select {
	case d := <-l.dialing.done:
		if l.stop(); d.err == nil {
			n.moveTo(d)
		}
	default:
	}
}

func (n *Node) lookupDue() bool {
	age := n.clock.Mono() - n.lookup.last
	return age >= lookupPause(n.voters.Failover) || age >= lookUpInDoubt && (!n.voters.Votes(n.index) || n.Namesake() != nil)
}

// moveTo replaces the connection by d, if that leads to a server which may vote and for which no node speaks.
func (n *Node) moveTo(d dialed) {
	runID, fit := n.voters.Identify(n.index, d.found.inspection)
	if !fit || runID == "" || n.speakerFor(serverID(runID)) != nil {
		d.conn.close()
		return
	}
	n.drain()
	n.disconnect()
	n.reconnects.Add(1)
	n.reconnect = false
	if err := n.useConn(d); err != nil {
		n.markDown(err, n.timeout)
	}
}

func (l *lookup) stop() {
	if l.dialing != nil {
		l.dialing.cancel()
		l.dialing = nil
	}
}
