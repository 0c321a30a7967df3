package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/voters"
)

// censusPause is the least time between two looks at the census.
const censusPause = 100 * time.Millisecond

// census is how a hash slot follows its master: it asks the cluster. A census is only for the
// goroutine of Run.
type census struct {
	// Read-only.
	clock   clock.Clock
	cluster *dial.Cluster // nil for a standalone server
	dialer  *dial.Dialer
	voter   *voters.Voter

	last    clock.Mono    // when the last one began, or the node has connected
	due     clock.Mono    // of the next periodic one; clock.Never if that is not known
	attempt *dial.Attempt // nil: none is under way
	backoff dial.Backoff  // for a server that lacks witnesses, which wants one census after another
}

// connected begins anew on another connection.
func (c *census) connected(now clock.Mono) {
	c.last, c.due = now, clock.Never
	c.backoff.Reset()
}

// follow starts a census if the voter wants one, or gives the voter the result. It does not
// wait for that: a connected node reads its server's clock every second.
//
// If the seeds lead to a cluster without the node's server, follow returns true, and the node moves
// without the voter. A seed may answer after the census has ended, and the new cluster may have
// fewer masters than the voter wants as witnesses of a move.
func (c *census) follow() (mustMove bool) {
	if c.cluster == nil {
		return false
	}
	now := c.clock.Mono()
	c.due = clock.Never
	rested := now.Sub(c.last) >= censusPause
	if id := c.voter.SlotMaster(); id != "" && !c.cluster.IsMember(id) && rested {
		return true
	}
	if c.attempt != nil {
		if found := c.attempt.Peek(); found != nil {
			c.stop()
			c.backoff.Failed(*found, censusPause)
			if found.Err == nil {
				c.voter.HeardCensus(found.Location)
			}
		}
		return false
	}
	if q, in := c.voter.NextCensus(); in > 0 {
		c.due = now.Add(in)
	} else if isPeriodic := q.MaxAge > 0; rested && (isPeriodic || now >= c.backoff.Due(now)) {
		c.last, c.attempt = now, c.dialer.StartCensus(q)
	}
	return false
}

func (c *census) stop() {
	if c.attempt != nil {
		c.attempt.Cancel()
		c.attempt = nil
	}
}
