package node

import (
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// A connection outlives whatever led it to its server: a DNS record, a Sentinel's answer, a virtual IP, a proxy's choice. An address does
// not show which of these is behind it. So every node dials again now and then, beside the connection that works, and moves if that leads
// to another server.
//
// A server that lives on after its name has moved is like a replaced master: its successor bridges locks and gets its vote on the
// assumption that the old one serves nobody for longer than F.

const (
	longestLookupPause = 30 * time.Second
	lookUpInDoubt      = 5 * time.Second // between lookups of a node that does not vote, or that may have another node's server
	lookUpAfterFailure = 2 * time.Second // a whole pause more would outlast F
)

// lookupPause returns the time between lookups of a node that votes. It leaves a third of F for the dial and for DNS caches, and at least
// 2 s: a quiet node may take a second to begin a lookup, and another to see its result.
func lookupPause(failover time.Duration) time.Duration {
	if failover == 0 {
		return longestLookupPause
	}
	return min(max(failover-max(failover/3, 2*time.Second), time.Second), longestLookupPause)
}

// lookup is the state of those dials.
type lookup struct {
	last    clock.Mono // when the name was last used
	dialing *dialing   // nil: none is under way
	failed  bool       // the last one has reached no server

	found atomic.Value // the address that the finder gave last; dialers use it
	route lookupRoute  // likewise for dialers
}

// followName starts a lookup if one is due, or acts on its result. It never waits, and needs no timer: a connected node reads its
// server's clock every second.
func (n *Node) followName() {
	l := &n.lookup
	if n.cluster != nil && n.conn != nil {
		n.followSlot()
	}
	if n.cluster != nil {
		return
	}
	if l.dialing == nil {
		if n.lookupDue() {
			l.last, l.dialing = n.clock.Mono(), n.dialInBackground(n.dialers, n.latestRoute)
		}
		return
	}
	select {
	case d := <-l.dialing.done:
		l.stop()
		if l.failed = d.err != nil; !l.failed {
			n.moveTo(d)
		}
	default:
	}
}

func (n *Node) lookupDue() bool {
	age := n.clock.Mono().Sub(n.lookup.last)
	return age >= lookupPause(n.voters.Failover) || age >= lookUpAfterFailure && n.lookup.failed || n.voter.WantsLookup(age) ||
		age >= lookUpInDoubt && (!n.voters.Votes(n.index) || n.Namesake() != nil)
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
