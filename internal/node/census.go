package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
)

// censusPause is the least time between two looks at the census.
const censusPause = 100 * time.Millisecond

// census is how a hash slot follows its master: it asks the cluster.
type census struct {
	last    clock.Mono    // when the last one began, or the node has connected
	due     clock.Mono    // of the next periodic one; clock.Never if that is not known
	attempt *dial.Attempt // nil: none is under way
	backoff dial.Backoff  // for a server that lacks witnesses, which wants one census after another
}

func (c *census) stop() {
	if c.attempt != nil {
		c.attempt.Cancel()
		c.attempt = nil
	}
}

// followSlot starts a census if the voter wants one, or gives the voter the result. It does not
// wait for that: a connected node reads its server's clock every second.
//
// If the seeds lead to a cluster without the node's server, the node moves without the voter. A
// seed may answer after the census has ended, and the new cluster may have fewer masters than the
// voter wants as witnesses of a move.
func (n *Node) followSlot() {
	if n.cluster == nil || !n.link.isOpen() {
		return
	}
	c, now := &n.census, n.clock.Mono()
	c.due = clock.Never
	rested := now.Sub(c.last) >= censusPause
	if id := n.voter.SlotMaster(); id != "" && !n.cluster.IsMember(id) && rested {
		n.Redial()
		return
	}
	if c.attempt != nil {
		if found := c.attempt.Peek(); found != nil {
			c.stop()
			c.backoff.Failed(*found, censusPause)
			if found.Err == nil {
				n.voter.HeardCensus(found.Location)
			}
		}
		return
	}
	if q, in := n.voter.NextCensus(); in > 0 {
		c.due = now.Add(in)
	} else if isPeriodic := q.MaxAge > 0; rested && (isPeriodic || now >= c.backoff.Due(now)) {
		c.last, c.attempt = now, n.dialer.StartCensus(q)
	}
}
