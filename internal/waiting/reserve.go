package waiting

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A fair call for several keys stands in the queues of all of them, so later calls wait even for those that are free. One of these calls
// may come from the holder that it waits for: a deadlock, which no node can see. So the reservation is limited:
//
//	queued --(it is in somebody's way)--> reserving --(time is up)--> yielding: only in the queue of the key that is held
//	                                          ^---(another key is in its way now: for twice as long)---/
//
// The doubling gives it its turn among holders of any duration.

const firstReservation = time.Second

// reservation is that state. Its zero value is for all other calls, which reserve nothing.
type reservation struct {
	lasts time.Duration
	ends  clock.Mono // 0: it has not begun
	check clock.Mono // after that: when the key in the way may expire; 0: not soon
}

// begin starts the time, unless that was done before.
func (r *reservation) begin(now clock.Mono) {
	if r.lasts > 0 && r.ends == 0 {
		r.ends = now.Add(r.lasts)
	}
}

// renew is begin, also after the time was up.
func (r *reservation) renew(now clock.Mono) {
	if r.isOver(now) {
		r.lasts, r.ends = 2*r.lasts, 0
	}
	r.begin(now)
}

func (r *reservation) isOver(now clock.Mono) bool { return r.ends > 0 && now >= r.ends }

// expectFree has the line ask when the key in its way expires. The holder may renew it, though, and a round that meets another busy key
// would begin a longer reservation for nothing. So a line that yields only has the nodes offer the key if it is free. ls.mu must be held.
func (l *line) expectFree(at clock.Mono) {
	if l.reserved.isOver(at) {
		l.reserved.check = at
	} else {
		l.due = min(l.due, at)
	}
}

// yield leaves the queues of all keys but the one in the way, if the reservation is over. It returns when to call it again. ls.mu must be
// held.
func (l *line) yield(ls *Lines, now clock.Mono) clock.Mono {
	r := &l.reserved
	if !r.isOver(now) {
		return cmp.Or(r.ends, clock.Never)
	}
	if !l.yielded {
		l.yielded = true
		l.leaveOtherQueues(ls)
		l.forgetOffers(ls, now)
	}
	if r.check > 0 && now >= r.check {
		if r.check = 0; now >= l.rest {
			ls.tellAll(l.obstacle(), protocol.Join(l.known))
		}
	}
	return cmp.Or(r.check, clock.Never)
}

// forgetOffers cancels the round that too few offers have made due. They may be of keys that the line has given up, and the round would find
// one of these taken. The nodes repeat those of the key in the way. ls.mu must be held.
func (l *line) forgetOffers(ls *Lines, now clock.Mono) {
	if len(l.offers) > 0 && now >= l.rest && ls.isSubscribed() { // otherwise the round is due for its own reasons
		l.offers, l.due = l.offers[:0], clock.Never
		ls.tellAll(l.obstacle(), protocol.Join(l.known))
	}
}
