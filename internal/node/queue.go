package node

import (
	"runtime"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Requests wait in three queues, and leave them in batches.

// lane is a queue. All of one lane leaves before anything of the next.
type lane uint8

const (
	keeping   lane = iota // what keeps a lock alive
	ending                // releases, and what is about waiters
	acquiring             // what brings more of both
	lanes
)

// laneOf returns a request's lane. A handoff keeps its order with the renewals of both its tokens, and with the release that undoes it.
func laneOf(q *protocol.Question) lane {
	switch {
	case q.Op == protocol.Acquire:
		return acquiring
	case q.Op.MayCreate() && q.Op != protocol.Hold, q.Next.GivesBack():
		return keeping
	}
	return ending
}

// queues are guarded by their node's mutex.
type queues [lanes]fifo[*Request]

func (qs *queues) len() int { return qs[keeping].len() + qs[ending].len() + qs[acquiring].len() }

// next returns the queue whose turn it is, if the window has room for it; nil if there is none. The newest heldBack acquires stay.
func (qs *queues) next(room, limit, heldBack int) *fifo[*Request] {
	switch {
	case qs[keeping].len() > 0 && room+limit > 0:
		return &qs[keeping]
	case room <= 0:
		return nil
	case qs[ending].len() > 0:
		return &qs[ending]
	case qs[acquiring].len() > heldBack:
		return &qs[acquiring]
	}
	return nil
}

// ready returns how many requests wait in the lanes that the window has room for.
func (qs *queues) ready(room, heldBack int) int {
	if room <= 0 {
		return qs[keeping].len()
	}
	return qs.len() - min(heldBack, qs[acquiring].len())
}

// Submit queues a request; Wake has it sent. It never blocks: a node that is down or closed answers at once.
func (n *Node) Submit(r *Request) {
	n.mu.Lock()
	var why error
	switch {
	case n.closing:
		why = reason.Closed
	case n.down != nil:
		why = n.down
	default:
		n.queues[laneOf(r.Question)].push(r)
		n.noteBacklogLocked()
		n.mu.Unlock()
		return
	}
	if r.Op.Releases() {
		n.undoLaterLocked(r)
	}
	n.mu.Unlock()
	r.Handler.Answered(protocol.Failed(why))
}

// IsCrowded returns whether more acquires of this process wait than one pipeline takes.
func (n *Node) IsCrowded() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queues[acquiring].len() > MaxBatch
}

// batchDueLocked returns when the next batch may leave the queues; clock.Forever if that takes another request or an answer. n.mu must be
// held.
func (n *Node) batchDueLocked(heldBack int) clock.Mono {
	room := n.pace.room()
	n.setRoomLocked(room)
	switch {
	case n.isBlocked(), n.again.len() > 0 && room+n.pace.limit <= 0:
		return clock.Never
	case n.again.len() > 0:
		return atOnce
	case n.clockStale: // the server would refuse them as late
		return clock.Never
	case !n.hasLanded(n.heldUntil), n.queues.next(room, n.pace.limit, heldBack) == nil:
		return clock.Never
	case n.queues.ready(room, heldBack) >= n.pace.batch(): // a full one has nothing to wait for
		return atOnce
	}
	return n.pace.due()
}

// letCallersCatchUp yields the processor while batches gather. The callers that were just answered are about to ask again, and the first of
// them has woken us: without this it would get a pipeline to itself. Beside other busy goroutines a yield takes long, and would hold
// up renewals: then there is none for a while.
func (n *Node) letCallersCatchUp() {
	const mostYields, longYield, pause = 2, 2 * time.Millisecond, time.Second
	for i := 0; i < mostYields && n.justAnswered > 1 && n.pace.gathers(); i++ {
		n.mu.Lock()
		enough := n.queues.len() >= n.justAnswered || n.queues[keeping].len() > 0
		n.mu.Unlock()
		began := n.clock.Mono()
		if enough || began < n.noYieldUntil {
			return
		}
		runtime.Gosched()
		if now := n.clock.Mono(); now.Sub(began) > longYield {
			n.noYieldUntil = now.Add(pause)
		}
	}
}

// take fills an empty batch from the queues. It leaves out what nobody wants any more.
func (n *Node) take(batch []*Request) (_ []*Request, work int) {
	var now clock.Instant
	for full := n.pace.batch(); work < full; {
		at, heldBack := len(batch), n.heldBack()
		n.mu.Lock()
		for work < full {
			q := n.queues.next(n.pace.room()-work, n.pace.limit, heldBack)
			if q == nil {
				break
			}
			r := q.pop()
			batch, work = append(batch, r), work+r.work()
		}
		n.setRoomLocked(n.pace.room() - work)
		n.mu.Unlock()
		if len(batch) == at {
			break
		}
		if at == 0 {
			now = n.clock.Now()
		}
		kept := batch[:at]
		for _, r := range batch[at:] {
			if r.Handler.Sending(now) {
				kept = append(kept, r)
			} else {
				work -= r.work()
				r.Handler.Answered(protocol.Answer{Kind: protocol.NotSent, Why: reasonNeverSent})
			}
		}
		if len(kept) == len(batch) {
			break
		}
		clear(batch[len(kept):])
		batch = kept
	}
	return batch, work
}
