package node

import (
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
)

// The node is its voter's connection. The voter waits for each answer, but its commands ride in the window like any others.

// Exchange sends the voter's commands. Requests go on while it waits.
func (n *Node) Exchange(cmds ...redis.Cmder) bool { return n.ExchangeBlocking(0, cmds...) }

// ExchangeBlocking sends commands of the voter that may take so much longer than a node timeout.
func (n *Node) ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool {
	if n.conn == nil { // an earlier exchange of the same step has lost it
		return false
	}
	f := &flight{cargo: inquiry, asked: n.voters.Now()}
	n.add(f, cmds...)
	if n.launch(f, longer); longer > 0 {
		f.cargo, n.lastBlocking = blocking, f.number
	}
	for n.land(); !n.hasLanded(f.number); n.land() {
		if wait := n.untilSend(); wait > 0 {
			n.sleep(wait)
		} else {
			n.sendDue()
		}
	}
	n.stillInUse()
	return n.conn != nil
}

// isBlocked returns whether the server may hold up a flight on purpose. Others would only use up their time behind it.
func (n *Node) isBlocked() bool { return !n.hasLanded(n.lastBlocking) }

// blockedFor returns for how long the server may do so.
func (n *Node) blockedFor() (longer time.Duration) {
	for _, f := range n.flights.all() {
		longer = max(longer, f.alone-n.timeout)
	}
	return longer
}

// drain waits until the window is empty, for a connection that is to be replaced. It sends no further request.
func (n *Node) drain() {
	for n.land(); n.flights.len() > 0; n.land() {
		n.sleep(clock.Forever)
	}
}

// Redial replaces the connection, and looks up the node's name again.
func (n *Node) Redial() {
	if n.drain(); n.conn != nil {
		n.replaceConn()
	}
}
