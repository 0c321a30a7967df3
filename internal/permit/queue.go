package permit

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// awaitOffers is how long a line waits for a quorum of offers after the first one, before it asks
// with fewer.
const awaitOffers = 20 * time.Millisecond

// queue is what a line knows of the nodes' queues for one permit.
type queue struct {
	permit int
	place  protocol.Place // that the nodes have for us; NoPlace: none
	due    clock.Mono     // when to ask for the permit; clock.Never: there is no reason to
	offers []int          // nodes that have offered it since its last round began
	used   bool           // some node may have a place of the line
	asked  bool           // a round is under way
	echoes bool           // the only offers since that round began have followed our own releases
}

// reset notes that the line is not in the queues.
func (q *queue) reset() { *q = queue{permit: q.permit, due: clock.Never, used: q.used} }

// isAwaited returns whether the line is in the queues, and has no round.
func (q *queue) isAwaited() bool { return q.place != protocol.NoPlace && !q.asked }

// mayBeSplit returns whether too few nodes have offered the permit when the line joined their
// queues. The others have a holder, or have offered it to processes that joined at the same time.
func (q *queue) mayBeSplit() bool { return len(q.offers) > 0 && !q.echoes && q.due == clock.Never }

// begin notes that a round begins. Nodes that deny it queue its place.
func (q *queue) begin(place protocol.Place) {
	q.place, q.due, q.offers = place, clock.Never, q.offers[:0]
	q.used, q.asked, q.echoes = true, true, true
}

// offered takes a node's offer, of which k make a quorum. own says that a request of this line has
// caused it. A node that merely lacks a holder's key makes such an offer whenever we join its queue
// or give the key back, so to act on these would be a busy loop.
func (q *queue) offered(node int, own bool, k int, now clock.Mono) {
	if !slices.Contains(q.offers, node) {
		q.offers = append(q.offers, node)
	}
	if !own {
		q.due, q.echoes = min(q.due, now.Add(awaitOffers)), false
	}
	if len(q.offers) >= k && !q.echoes {
		q.due = 0
	}
}
