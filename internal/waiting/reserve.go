package waiting

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// A fair call for several keys stands in the queues of all of them, so later calls wait even for
// those that are free: it reserves them. But one of these later calls may come from the very holder
// that it waits for, who has key a and now wants key b. That is a deadlock, and no node can see it.
//
// So the reservation is limited. When its time is up the call yields: it stays only in the queue of
// its blocking key, the one that is held, and lets others have the rest.
//
//	queued --(it is in somebody's way)--> reserving --(time is up)--> yielding
//	                                          ^---(another key blocks it now: for twice as long)---/
//
// The holder then gets its second key, and finishes. If the keys are merely busy, the doubling soon
// outlasts any holder, and the call is served.

// firstReservation is how long a call reserves its keys the first time.
const firstReservation = time.Second

// reservation is that state. Its zero value is for all other calls, which reserve nothing.
type reservation struct {
	length time.Duration
	ends   clock.Mono // 0: its time has not begun, for the call has been in nobody's way
	// yielded says that the call has left the other queues since its last round, which had put it
	// into all of them.
	yielded bool
	check   clock.Mono // while it yields: when the blocking key may expire; 0: not soon
}

// isOn returns whether the call stands in the queues of all its keys for its reservation.
func (r *reservation) isOn() bool { return r.length > 0 && !r.yielded }

// begin starts the time of a reservation, unless that was done before.
func (r *reservation) begin(now clock.Mono) {
	if r.length > 0 && r.ends == 0 {
		r.ends = now.Add(r.length)
	}
}

// renew is begin for a call that another key blocks than before. If its last reservation has run
// out, it gets one that is twice as long.
func (r *reservation) renew(now clock.Mono) {
	if r.isOver(now) {
		r.length, r.ends = 2*r.length, 0
	}
	r.begin(now)
}

// isOver returns whether the time of a reservation has begun, and is up by the given time.
func (r *reservation) isOver(now clock.Mono) bool { return r.ends > 0 && now >= r.ends }

// expectExpiry has any line ask when its blocking key expires. The holder may renew the key,
// though. A round that then met another busy key would begin a longer reservation for nothing. So a
// line that yields by that time only has the nodes offer the key if it is free, in yieldIfOver.
func (l *line) expectExpiry(at clock.Mono) {
	if l.reservation.isOver(at) {
		l.reservation.check = at
	} else {
		l.timing.askBy(at)
	}
}

// yieldIfOver leaves the queues of all keys but the blocking one, once the reservation is over. It
// also makes the check that expectExpiry has planned. It returns when to call it again.
func (l *line) yieldIfOver(now clock.Mono) clock.Mono {
	r := &l.reservation
	if !r.isOver(now) {
		return cmp.Or(r.ends, clock.Never)
	}
	if !r.yielded {
		r.yielded = true
		l.leaveOtherQueues()
		l.forgetOffers(now)
	}
	if r.check > 0 && now >= r.check {
		if r.check = 0; !l.timing.isBackingOff(now) {
			l.rejoin()
		}
	}
	return cmp.Or(r.check, clock.Never)
}

// forgetOffers cancels the round that fewer than K offers have planned, for a line that has just
// yielded. They may be of keys that it has given up. The round would find one of these taken by the
// call that it has let pass, and begin a longer reservation. No offer of the blocking key is lost,
// because the nodes repeat it when the line rejoins.
//
// A line that backs off, or gets no wake-ups, has planned its round for that reason, and keeps it.
func (l *line) forgetOffers(now clock.Mono) {
	if len(l.offers.from) > 0 && !l.timing.isBackingOff(now) && l.lines.hearsOffers() {
		l.offers.from, l.timing.due = l.offers.from[:0], clock.Never
		l.rejoin()
	}
}
