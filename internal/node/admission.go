package node

import "github.com/redlock/redlock/internal/voters"

// admission takes a node out of the rounds, and lets a skipped node back in. It keeps the link's
// state, the mailbox, the voter and the operator in step, and leaves the decision to its callers.
// It is only for the goroutine of Run, and has no state of its own.
type admission struct {
	box      *mailbox
	identity *identity
	voter    *voters.Voter
	link     *link
	sender   *sender
	health   *health
}

// markDown takes a node without a connection out of every round, and fails what waits to be sent.
func (a *admission) markDown(why error) {
	a.link.enter(down)
	a.identity.resign()
	a.sender.failUnsent(a.refuseRequests(why), why)
}

// skip takes the node out of all rounds, as if it were down, but keeps the connection.
func (a *admission) skip(why error) {
	if a.link.state() == skipped {
		return
	}
	a.link.enter(skipped)
	a.health.timeouts.Add(1)
	unsent := a.refuseRequests(why)
	a.sender.abandonInFlight(why)
	a.sender.failUnsent(unsent, why)
}

// resume has requests wait for the connection again.
func (a *admission) resume(next linkState) {
	if a.link.state() == skipped {
		a.box.markUp()
	}
	a.link.enter(next)
}

// refuseRequests makes Submit fail, tells the voters and the operator, and returns what was
// queued. A node that is still connecting is not lost yet.
func (a *admission) refuseRequests(why error) (unsent []*Request) {
	connecting := why == reasonConnecting || why == reasonResolving
	unsent, wasUp, closing := a.box.markDown(why, connecting)
	switch {
	case !connecting:
		a.voter.Away()
	case wasUp:
		a.voter.Connecting()
	}
	if !connecting && !closing { // before the events that the failed requests cause
		a.health.reportLost(why)
	}
	return unsent
}
