package node

import (
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/voters"
)

// group makes the nodes of one pool, and holds what they share.
type group struct {
	voters *voters.Voters
	events Events
	added  int

	throttle   throttle
	identities identities
	ledger     ledger

	described *cluster.Description // of the last node that is a hash slot
	cluster   *dial.Cluster        // made for it
}

// newGroup returns a group without nodes. Add all nodes of vs, in their order, before any of them runs.
func newGroup(vs *voters.Voters, ev Events) *group {
	return &group{
		voters: vs, events: ev,
		throttle:   throttle{need: vs.Need, votes: vs.Votes},
		identities: identities{expect: vs.ExpectConnection},
		ledger:     ledger{clock: vs.Clock, limit: accountsPerNode * len(vs.Nodes)},
	}
}

// Add makes the next node. The slots of one cluster must be added in a row.
func (g *group) Add(r dial.Route) *Node {
	vs, i, wake := g.voters, g.added, make(wakeup, 1)
	g.added++
	n := &Node{
		index: i, name: vs.Nodes[i], timeout: vs.BaseTimeout, clock: vs.Clock, events: g.events, voters: vs, voter: vs.Voter(i),
		cluster: g.clusterOf(r), ledger: &g.ledger, wake: wake, ended: make(chan struct{}),
		link:   link{timeout: vs.ReplyTimeout},
		health: health{name: vs.Nodes[i], events: g.events},
		alarm:  alarm{wake: wake},
	}
	n.box = newMailbox(n.name, vs.Clock, g.events, wake, &g.throttle)
	n.identity = g.identities.add(n.name, n.box)
	n.dialer = dial.New(dial.Config{Route: r, Cluster: n.cluster, Slot: vs.Slot(i), Timeout: vs.BaseTimeout, Patience: vs.ReplyTimeout,
		Clock: vs.Clock, Inspector: vs, Index: i, MasterMoved: n.link.abort, Ended: n.ended})
	n.sender = sender{
		timeout: vs.ReplyTimeout, clock: vs.Clock, box: n.box, link: &n.link, ledger: &g.ledger,
		pacer:       newPacer(vs.BaseTimeout, len(vs.Nodes)),
		encoder:     encoder{slot: vs.Slot(i), stateKey: vs.Keys.State()},
		verifier:    verifier{index: i, voters: vs, voter: n.voter, identity: n.identity, events: g.events, isSlot: n.cluster != nil},
		serverClock: serverClock{maxAge: vs.MaxClockAge(), timeout: vs.BaseTimeout},
	}
	return n
}

// clusterOf returns what the slots of r's cluster share; nil for a standalone server.
func (g *group) clusterOf(r dial.Route) *dial.Cluster {
	if r.Cluster == nil {
		return nil
	}
	if r.Cluster != g.described {
		g.described, g.cluster = r.Cluster, dial.NewCluster(r, g.voters.Clock, g.voters.BaseTimeout)
	}
	return g.cluster
}
