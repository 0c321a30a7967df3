package lease

import (
	"github.com/redlock/redlock/internal/protocol"
)

// Ticket is a call's standing in the nodes' queues of waiters. The first release of its lease uses it up.
type Ticket struct {
	Place  protocol.Place // NoPlace: the call does not wait
	Queued bool           // a node has denied the call, and so knows its place
	served bool           // it got the lock
}

// ReleasePlan is what a release does besides removing the token.
type ReleasePlan struct {
	Next     protocol.Action // on the queues
	AllNodes bool            // nodes without the token get Next, too: they may have offered us the keys since they denied them
	Sequel   Sequel

	// For AwaitBlockingKey.
	Place    protocol.Place
	Blocking int // the index of that key
}

// Sequel is what this process does next about the keys.
type Sequel uint8

const (
	NothingMore      Sequel = iota
	WakeLocalWaiter         // its next waiter has its turn, and may replace the action
	AwaitBlockingKey        // a MultiLock queues for the key that was held
)

// plan decides what the release of a lease with so many keys does. It changes nothing.
func (b *bid) plan(kind Kind, keys int) ReleasePlan {
	switch {
	case b.served:
		p := b.leave()
		p.Sequel = WakeLocalWaiter
		return p
	case b.predecessor != "" && kind != InTransit: // a failed adoption
		return ReleasePlan{Next: protocol.GiveBack(b.predecessor)}
	case b.Place == protocol.NoPlace:
		return ReleasePlan{}
	case !b.denial.Held && !b.denial.Outvoted: // too few nodes answer: at the head of a queue, this call would only delay others
		return b.leave()
	case keys == 1: // it still waits
		return ReleasePlan{Next: protocol.Join(b.Place)}
	}
	keepsOffers := b.Place.IsFair()
	return ReleasePlan{Next: protocol.Stay(b.Place), AllNodes: !keepsOffers, Sequel: AwaitBlockingKey, Place: b.Place, Blocking: b.denial.Key}
}

// leave returns the plan that removes the ticket from all queues that may have it.
func (t Ticket) leave() ReleasePlan {
	if !t.Queued || t.Place == protocol.NoPlace {
		return ReleasePlan{}
	}
	return ReleasePlan{Next: protocol.Leave(t.Place), AllNodes: true}
}
