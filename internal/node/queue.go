package node

import "github.com/redlock/redlock/internal/protocol"

// Requests wait in three queues, and leave them in batches.

// lane is a queue. All of one lane leaves before anything of the next.
type lane uint8

const (
	renewals lane = iota // what keeps a lock alive
	releases             // releases, and what is about waiters
	acquires             // last, since each brings more of both
	lanes
)

// laneOf returns a request's lane. A handoff keeps its order with the renewals of both its tokens,
// and with the release that undoes it. A release that passes keys on stays ahead of all that their
// follower sends afterwards.
func laneOf(q *protocol.Question) lane {
	switch {
	case q.Op == protocol.Acquire, q.Op == protocol.Follow:
		return acquires
	case q.Op.MayCreate() && q.Op != protocol.Hold, q.Next.GivesBack(), q.Next.Passes():
		return renewals
	}
	return releases
}

// queues holds the requests of each lane, the oldest first.
type queues [lanes]fifo[*Request]

func (qs *queues) len() int { return qs[renewals].len() + qs[releases].len() + qs[acquires].len() }

// next returns the queue whose turn it is, if the window has room for it; nil if there is none. The
// newest heldBack acquires stay.
func (qs *queues) next(room, limit, heldBack int) *fifo[*Request] {
	switch {
	case qs[renewals].len() > 0 && room+limit > 0:
		return &qs[renewals]
	case room <= 0:
		return nil
	case qs[releases].len() > 0:
		return &qs[releases]
	case qs[acquires].len() > heldBack:
		return &qs[acquires]
	}
	return nil
}

// ready returns how many requests wait in the lanes that the window has room for.
func (qs *queues) ready(room, heldBack int) int {
	if room <= 0 {
		return qs[renewals].len()
	}
	return qs.len() - min(heldBack, qs[acquires].len())
}
