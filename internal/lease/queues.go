package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// Ticket is a call's standing in the nodes' queues of waiters. The first release of its acquisition uses it up.
type Ticket struct {
	Place  protocol.Place // NoPlace: the call does not wait
	Queued bool           // a node has denied the call, and so knows its place
	served bool           // it got the lock
}

// QueueUpdate is what a release does to the nodes' queues of waiters, besides removing the token.
type QueueUpdate struct {
	Action   protocol.Action // travels with the release
	AllNodes bool            // nodes without the token get it, too: they may have offered us the keys since they denied them
	WasHeld  bool            // so the next call of this process has its turn, and may replace the action

	// A MultiLock that was denied stands in the queues of these keys, with this place. The nodes that granted it do not know that yet.
	WaitsFor []string
	Place    protocol.Place
}

// queueUpdate decides what the release of an acquisition with these keys does to the queues. It changes nothing.
func (b *bid) queueUpdate(mode Mode, keys []string) QueueUpdate {
	switch {
	case b.served:
		u := b.leave()
		u.WasHeld = true
		return u
	case b.predecessor != "" && mode != InTransit: // a failed adoption
		return QueueUpdate{Action: protocol.GiveBack(b.predecessor)}
	case b.Place == protocol.NoPlace:
		return QueueUpdate{}
	case !b.denial.Held && !b.denial.Outvoted: // too few nodes answer: at the head of a queue, this call would only delay others
		return b.leave()
	case len(keys) == 1: // it still waits
		return QueueUpdate{Action: protocol.Join(b.Place)}
	case b.Place.IsFair(): // it waits for all of its keys, and keeps what it is offered
		return QueueUpdate{Action: protocol.Stay(b.Place), WaitsFor: keys, Place: b.Place}
	}
	return QueueUpdate{Action: protocol.Stay(b.Place), AllNodes: true, WaitsFor: keys[b.denial.Key : b.denial.Key+1], Place: b.Place}
}

// leave returns the update that removes the ticket from all queues that may have it.
func (t Ticket) leave() QueueUpdate {
	if !t.Queued || t.Place == protocol.NoPlace {
		return QueueUpdate{}
	}
	return QueueUpdate{Action: protocol.Leave(t.Place), AllNodes: true}
}
