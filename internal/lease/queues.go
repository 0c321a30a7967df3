package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// Ticket is a call's state in the nodes' queues of waiters. The acquisition's first release
// consumes the ticket.
type Ticket struct {
	Place  protocol.Place // NoPlace: the call does not wait
	Queued bool           // a node has denied the call, and so knows its place
	served bool           // the call got the lock
}

// QueueUpdate is what a release does to the nodes' queues of waiters, besides removing the token.
type QueueUpdate struct {
	Action   protocol.Action // travels with the release
	AllNodes bool            // also tell skipped nodes, which may have offered us the keys by now
	WasHeld  bool            // the lock was held: this process's next waiter may replace Action
	Gate     *Gate           // not nil: the release passes keys to a follower, and must open this

	// A denied MultiLock waits in the queues of these keys, with this place. The nodes that granted
	// its acquire have yet to be told.
	WaitsFor []string
	Place    protocol.Place
}

// queueUpdate decides what the release of an acquisition with these keys does to the nodes' queues
// of waiters: a call that got the lock leaves them, and a call that others have denied goes on
// waiting. queueUpdate changes nothing.
func (b *bid) queueUpdate(mode Mode, keys []string) QueueUpdate {
	switch {
	case b.served:
		u := b.leave()
		u.WasHeld = true
		return u
	case b.predecessor != "" && mode != InTransit: // a failed adoption
		return QueueUpdate{Action: protocol.GiveBack(b.predecessor)}
	case b.Place == protocol.NoPlace, b.run != nil: // a follower's round changes no queue
		return QueueUpdate{}
	case !b.denial.Held && !b.denial.Outvoted:
		// Too few nodes answer. At the head of a queue, this call would only delay others.
		return b.leave()
	case len(keys) == 1: // the call still waits
		return QueueUpdate{Action: protocol.Join(b.Place)}
	case b.Place.IsFair(): // the call waits for all its keys, and keeps what it is offered
		return QueueUpdate{Action: protocol.Stay(b.Place), WaitsFor: keys, Place: b.Place}
	}
	// An unfair MultiLock waits only for the key that has blocked it.
	return QueueUpdate{Action: protocol.Stay(b.Place), AllNodes: true, WaitsFor: keys[b.denial.Key : b.denial.Key+1], Place: b.Place}
}

// leave returns the update that removes the call from all queues of waiters that may have it.
func (t Ticket) leave() QueueUpdate {
	if !t.Queued || t.Place == protocol.NoPlace {
		return QueueUpdate{}
	}
	return QueueUpdate{Action: protocol.Leave(t.Place), AllNodes: true}
}
