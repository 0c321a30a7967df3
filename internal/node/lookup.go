package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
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

// censusPause is the least time between two looks at the census.
const censusPause = 100 * time.Millisecond

// lookup is the state of those dials. A hash slot takes a census of its cluster in their place.
type lookup struct {
	last    clock.Mono    // when the name was last used
	attempt *dial.Attempt // nil: none is under way
	failed  bool          // the last one has reached no server
}

func (l *lookup) begin(now clock.Mono, a *dial.Attempt) { l.last, l.attempt = now, a }

// isDue returns whether the pause after the last lookup is over.
func (l *lookup) isDue(now clock.Mono, failover time.Duration) bool {
	age := now.Sub(l.last)
	return age >= lookupPause(failover) || age >= lookUpAfterFailure && l.failed
}

// poll ends the lookup that is under way if it has a result, and returns whether that is a success. It never waits.
func (l *lookup) poll() (_ dial.Result, ok bool) {
	select {
	case r := <-l.attempt.Done():
		l.stop()
		l.failed = r.Err != nil
		return r, !l.failed
	default:
		return dial.Result{}, false
	}
}

func (l *lookup) stop() {
	if l.attempt != nil {
		l.attempt.Cancel()
		l.attempt = nil
	}
}

// followName starts a lookup if one is due, or acts on its result. It does not wait for that, and needs no timer: a connected node reads
// its server's clock every second.
func (n *Node) followName() {
	switch {
	case n.cluster != nil:
		n.followSlot()
	case n.lookup.attempt != nil:
		if made, ok := n.lookup.poll(); ok {
			n.moveTo(made)
		}
	case n.lookupDue():
		n.lookup.begin(n.clock.Mono(), n.dialer.StartLookup(n.sender.networkTrip()))
	}
}

func (n *Node) lookupDue() bool {
	now := n.clock.Mono()
	age := now.Sub(n.lookup.last)
	return n.lookup.isDue(now, n.voters.Failover) || n.voter.WantsLookup(age) ||
		age >= lookUpInDoubt && (!n.voters.Votes(n.index) || n.identity.conflict() != nil)
}

// moveTo replaces the connection by a new one, if that leads to a server which may vote and for which no node speaks.
func (n *Node) moveTo(made dial.Result) {
	runID, fit := n.voters.Identify(n.index, made.Inspection)
	if !fit || runID == "" || n.identity.all.speakerFor(protocol.ServerIDOf(runID)) != nil {
		made.Conn.Close()
		return
	}
	n.drain()
	n.disconnect()
	n.health.reconnects.Add(1)
	n.link.reconnect = false
	if err := n.useConn(made); err != nil {
		n.markDown(err, n.timeout)
	}
}

// followSlot is followName for a hash slot: it starts a census if the voter wants one, or gives the voter the result.
//
// If the seeds lead to a cluster without the node's server, the node moves without the voter. A seed may answer after the census has ended,
// and the new cluster may have fewer masters than the voter wants as witnesses of a move.
func (n *Node) followSlot() {
	if !n.link.isOpen() {
		return
	}
	l := &n.lookup
	if id := n.voter.SlotMaster(); id != "" && !n.cluster.IsMember(id) && n.clock.Mono().Sub(l.last) >= censusPause {
		n.Redial()
	} else if l.attempt != nil {
		if census, ok := l.poll(); ok {
			n.voter.HeardCensus(census.Location)
		}
	} else if q, ok := n.voter.WantsCensus(); ok && n.clock.Mono().Sub(l.last) >= censusPause {
		l.begin(n.clock.Mono(), n.dialer.StartCensus(q))
	}
}
