package redlock

import "github.com/redlock/redlock/internal/protocol"

// ticket is a call's standing in the queues of waiters. The first release of its acquisition uses it up.
type ticket struct {
	place  protocol.Place // NoPlace: the call does not wait
	queued bool           // a node has denied the call, and so knows its place
	served bool           // it got the lock
}

// leave returns the plan that removes the ticket from all queues that may have it.
func (t ticket) leave() releasePlan {
	if !t.queued || t.place == protocol.NoPlace {
		return releasePlan{}
	}
	return releasePlan{next: protocol.Leave(t.place), reach: allNodes}
}

// ending is what decides how a dead acquisition is released.
type ending struct {
	ticket
	kind        lockKind
	predecessor string
	keys        int
	fair        bool
	cause       error
}

// releasePlan is what a release does besides removing the token.
type releasePlan struct {
	next     protocol.Action
	reach    reach
	sequel   sequel
	blocking int // awaitBlockingKey: the index of that key
}

// reach is which nodes get a plan's action.
type reach uint8

const (
	holdersOnly reach = iota // those that may hold the token
	allNodes                 // the others may have offered us the keys since they denied them
)

// sequel is what this process does next about the keys.
type sequel uint8

const (
	nothingMore      sequel = iota
	wakeLocalWaiter         // its next waiter has its turn, and may replace the action
	awaitBlockingKey        // a MultiLock queues for the key that was held
)

// plan decides what the release does. It changes nothing.
func (e ending) plan() releasePlan {
	switch {
	case e.served:
		p := e.leave()
		p.sequel = wakeLocalWaiter
		return p
	case e.predecessor != "" && e.kind != inTransit: // a failed adoption
		return releasePlan{next: protocol.GiveBack(e.predecessor)}
	case e.place == protocol.NoPlace:
		return releasePlan{}
	}
	denial, _ := e.cause.(*QuorumError)
	switch {
	case denial == nil || denial.verdict != ErrHeld && !denial.outvoted:
		// Too few nodes answer. At the head of a queue, this call would only delay others. An outvoted one keeps its place.
		return e.leave()
	case e.keys == 1: // it still waits
		return releasePlan{next: protocol.Join(e.place)}
	case e.fair: // it keeps its offers
		return releasePlan{next: protocol.Stay(e.place), sequel: awaitBlockingKey, blocking: denial.key}
	}
	return releasePlan{next: protocol.Stay(e.place), reach: allNodes, sequel: awaitBlockingKey, blocking: denial.key}
}
