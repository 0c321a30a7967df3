package redlock

import (
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// usualNodes is for how many nodes a bid and a round have room in themselves. More nodes cost further allocations.
const usualNodes = 5

// bid is what an acquisition needs to get its keys, and to leave the queues of waiters afterwards. The acquisition's mu guards it.
type bid struct {
	ticket
	predecessor string   // the token from which it takes the keys; empty once it is held
	pending     int      // nodes that have yet to answer a plain acquire, and may still queue its place
	fences      []uint64 // by node: its answer to the acquire; 0 before
	room        [usualNodes]uint64
}

func newBid(r *request, nodes int) *bid {
	b := &bid{ticket: r.ticket, predecessor: r.predecessor, pending: nodes}
	b.fences = slices.Grow(b.room[:0], nodes)[:nodes]
	return b
}

// dropBid frees the bid of a held lock, unless a node may have its place in a queue. a.mu must be held.
func (a *acquisition) dropBid() {
	b := a.bid
	if b == nil || !b.served {
		return
	}
	mayBeQueued := b.queued || b.pending > 0 || slices.ContainsFunc(a.grants, func(g grant) bool { return g.inDoubt })
	if b.place == protocol.NoPlace || !mayBeQueued {
		a.bid = nil
	}
}

// useTicket returns what decides how a dead acquisition is released. It uses up the ticket: a second release must not change the queues
// again. a.mu must be held.
func (a *acquisition) useTicket() ending {
	if a.bid == nil { // see dropBid
		a.bid = &bid{ticket: ticket{served: true}}
	}
	end := ending{ticket: a.bid.ticket, kind: a.kind, predecessor: a.bid.predecessor, keys: len(a.keys()), fair: a.bid.place.IsFair(), cause: a.err()}
	a.bid.ticket = ticket{}
	return end
}

// forgetPlace keeps the release of a new lock from taking its place out of the queues, in which later calls wait under the same name.
func (a *acquisition) forgetPlace() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.bid.ticket = ticket{served: true}
}
