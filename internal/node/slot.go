package node

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
)

// A node that is a hash slot looks for the slot's master before each connection and whenever its voter wants a census. It puts the slot's tag
// before each key and channel. All else is as for a standalone server. The rules for its vote are in package voters.

// Cluster is the way to the masters of one cluster. The nodes of a pool share it.
type Cluster struct {
	*cluster.Locator
	transport *censusTransport
}

// NewCluster makes a Cluster. It sends nothing yet, and keeps connections only while a node follows one of its slots.
func NewCluster(r Route, c clock.Clock, timeout time.Duration) *Cluster {
	const mostPatience = 500 * time.Millisecond // a census beside a frozen master must fit into a dial timeout, however long the node timeout is
	t := &censusTransport{route: r, timeout: timeout, patience: min(timeout, mostPatience)}
	return &Cluster{cluster.NewLocator(r.Cluster, t, c, t.patience), t}
}

// FollowSlot makes the node connect to its slot's master. Call it before Run.
func (n *Node) FollowSlot(c *Cluster) {
	n.cluster = c
	c.transport.kept.join()
}

// leave says that a node has ended. The last one ends the census. c may be nil.
func (c *Cluster) leave(limit time.Duration) {
	if c != nil && c.transport.kept.leave() {
		c.Close(limit)
	}
}

// locate returns the master of the node's slot; the zero value for a standalone server.
func (n *Node) locate(ctx context.Context, d *dialing) (cluster.Location, error) {
	if n.cluster == nil {
		return cluster.Location{}, nil
	}
	d.hasCredentials.Store(true) // if it lacks them, the census says so
	return n.cluster.Locate(ctx, n.slot.Number, cluster.Query{})
}

// witnessed returns who has named the server of a new connection. One without a vote needs more witnesses than locate waits for, and a
// short-lived process would never hear them.
func (n *Node) witnessed(ctx context.Context, at cluster.Location, inspection []redis.Cmder) cluster.Location {
	if n.cluster == nil || n.voters.IsWitnessed(n.index, inspection, at) {
		return at
	}
	if all, err := n.cluster.Locate(ctx, n.slot.Number, cluster.Query{MaxAge: n.timeout * connectTrips, All: true}); err == nil && all.ID == at.ID {
		return all
	}
	return at
}

// ticketFor returns what to connect with to the server that locate has found.
func (n *Node) ticketFor(ctx context.Context, r Route, opts *redis.Options, at cluster.Location) (ticket, error) {
	if n.cluster == nil {
		return credentials(ctx, opts, &n.strays)
	}
	return n.cluster.transport.ticketFor(ctx, r, at.Addr)
}

// censusPause is the least time between two looks at the census.
const censusPause = 100 * time.Millisecond

// followSlot starts a census if the voter wants one, or gives it the result. Like followName it never waits, and needs no timer: a slot
// is inspected often enough.
func (n *Node) followSlot() {
	l := &n.lookup
	if n.isInOldCluster() && n.clock.Mono().Sub(l.last) >= censusPause {
		n.Redial()
	} else if l.dialing != nil {
		select {
		case d := <-l.dialing.done:
			if l.stop(); d.err == nil {
				n.voter.Located(d.at)
			}
		default:
		}
	} else if q, ok := n.voter.WantsCensus(); ok && n.clock.Mono().Sub(l.last) >= censusPause {
		ctx, cancel := context.WithCancel(context.Background())
		d := &dialing{ctx: ctx, cancel: cancel, slots: n.dialers, done: make(chan dialed)}
		l.dialing, l.last = d, n.clock.Mono()
		go d.dialer(func() { // ends as a dialer does
			at, err := n.cluster.Locate(ctx, n.slot.Number, q)
			d.deliver(dialed{at: at, err: err})
		})
	}
}

// isInOldCluster returns whether the seeds now lead to a cluster without the node's server. The node then moves at once. A seed may answer
// after the census has ended, and the new cluster may have fewer masters than the voter wants as witnesses of a move.
func (n *Node) isInOldCluster() bool {
	id := n.voter.SlotMaster()
	return id != "" && !n.cluster.IsMember(id)
}

// queueDoubt tells a server that refuses queues from a slot that migrates: a script may then use no key that is missing.
type queueDoubt struct {
	since, last clock.Mono // of the present series of refusals
}

// refusesQueues takes a refusal, and returns whether to believe it. A migration takes the node's vote within a second or two.
func (n *Node) refusesQueues() bool {
	const believeAfter, forgetAfter = 2 * time.Second, 10 * time.Second
	if n.cluster == nil {
		return true
	}
	q, now := &n.queueDoubt, n.clock.Mono()
	if q.last == 0 || now.Sub(q.last) > forgetAfter || n.voter.NoMandate() != nil {
		q.since = now
	}
	q.last = now
	return now.Sub(q.since) >= believeAfter
}
