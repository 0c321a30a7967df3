package node

import (
	"time"

	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// collect delivers the answers that have come, and deals with a connection that has failed.
func (n *Node) collect() {
	if fault := n.sender.collect(); fault != nil {
		n.windowFailed(fault)
	}
}

// windowFailed decides what becomes of the requests on a connection that has timed out or was cut. See the package's comment.
func (n *Node) windowFailed(fault error) {
	switch now := n.clock.Mono(); {
	case wire.IsTimeout(fault):
		n.health.timeouts.Add(1)
		n.sender.timedOut(now)
		n.giveUp(reason.Timeout(n.voters.ReplyTimeout), 0)
	case n.sender.servesVoter() && n.health.countCut(now, n.timeout) > maxCuts:
		n.giveUp(reason.Of(fault), n.timeout)
	default:
		n.sender.resendInFlight(fault)
		n.replaceConn()
	}
}

// giveUp ends the connection, and fails all that is in flight or queued.
func (n *Node) giveUp(why error, retryIn time.Duration) {
	n.sender.failInFlight(why)
	n.disconnect()
	n.markDown(why, retryIn)
}

// markDown takes the node out of every round until it can be reached again. It fails what waits to be sent.
func (n *Node) markDown(why error, retryIn time.Duration) {
	why = reason.Explain(why)
	n.identity.resign()
	now := n.clock.Mono()
	n.health.retryAt = now.Add(retryIn)
	connecting := n.link.isConnecting(now)
	unsent, wasUp, closing := n.box.markDown(why, connecting)
	switch {
	case !connecting:
		n.voter.Away()
		if n.voters.IsOutage(why) && !n.voters.Gate.QuorumIsPossible() {
			n.health.retryAt = min(n.health.retryAt, n.clock.Mono().Add(voters.OutagePause))
		}
	case wasUp:
		n.voter.Connecting()
	}
	if !connecting && !closing { // before the events that the failed requests cause
		n.health.reportLost(why)
	}
	n.sender.failUnsent(unsent, why)
}
