package node

import (
	"time"

	"github.com/redis/go-redis/v9"
)

// These methods implement voters.Conn, and are only for the goroutine of Run. The voter waits for each answer, but its commands share the
// window with requests.

// Exchange sends the voter's commands. Requests go on while it waits.
func (n *Node) Exchange(cmds ...redis.Cmder) bool { return n.ExchangeBlocking(0, cmds...) }

// ExchangeBlocking sends commands of the voter that may take so much longer than a node timeout.
func (n *Node) ExchangeBlocking(longer time.Duration, cmds ...redis.Cmder) bool {
	if !n.link.isOpen() { // an earlier exchange of the same step has lost it
		return false
	}
	number := n.sender.sendCommands(cmds, longer)
	for n.collect(); !n.sender.inFlight.isSettled(number); n.collect() {
		if wait := n.sender.untilDue(); wait > 0 {
			n.alarm.sleep(wait)
		} else {
			n.sender.sendDue()
		}
	}
	n.link.stillInUse(n.clock.Now().Boot)
	return n.link.isOpen()
}

// Redial replaces the connection, and looks up the node's name again.
func (n *Node) Redial() {
	if n.drain(); n.link.isOpen() {
		n.replaceConn()
	}
}
