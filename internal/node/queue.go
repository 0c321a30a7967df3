package node

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Requests wait in two queues, and leave them in batches.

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
		if r.Op == protocol.Acquire { // Adopt and Handoff are about a held lock: they keep their order with renewals and releases
			n.acquires.push(r)
			n.noteBacklogLocked()
		} else {
			n.urgent.push(r)
		}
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
	return n.acquires.len() > MaxBatch
}

// A pipeline takes what the server does in a part of the node timeout, however far away it is; see pace.
const (
	minBatch      = 16 // requests
	firstBatch    = 128
	MaxBatch      = 1024
	maxBatchBytes = 1 << 20 // of keys: long names must not make their neighbours late
	workShare     = 4       // the part of what the way there and back leaves of the node timeout
)

// take removes the next batch from the queues. It leaves out what nobody wants any more.
func (n *Node) take() []*Request {
	n.batch = n.batch[:0]
	var now clock.Instant
	for size := 0; len(n.batch) < n.batchLimit && size < maxBatchBytes; {
		at, heldBack := len(n.batch), n.heldBack()
		n.mu.Lock()
		for len(n.batch) < n.batchLimit && size < maxBatchBytes {
			q := &n.urgent
			if q.len() == 0 && n.acquires.len() > heldBack {
				q = &n.acquires
			}
			if q.len() == 0 {
				break
			}
			r := q.pop()
			for _, k := range r.Keys {
				size += len(k)
			}
			n.batch = append(n.batch, r)
		}
		n.noteBacklogLocked()
		n.mu.Unlock()
		if len(n.batch) == at {
			break
		}
		if at == 0 {
			now = n.clock.Now()
		}
		kept := n.batch[:at]
		for _, r := range n.batch[at:] {
			if r.Handler.Sending(now) {
				kept = append(kept, r)
			} else {
				r.Handler.Answered(protocol.Answer{Kind: protocol.NotSent, Why: reasonNeverSent})
			}
		}
		clear(n.batch[len(kept):])
		n.batch = kept
	}
	return n.batch
}

// pace sets how many requests the next pipeline takes, by how long the server worked for the last one. A slow server would answer too
// many of them too late, and would look silent.
func (n *Node) pace(requests int, took time.Duration) {
	if requests <= minBatch || took < n.emptyRTT {
		n.emptyRTT = took
	}
	work, share := took-n.emptyRTT, max(0, n.timeout-n.emptyRTT)/workShare
	if work > share {
		n.batchLimit = max(minBatch, int(int64(requests)*int64(share)/int64(work)))
	} else if requests == n.batchLimit {
		n.batchLimit = min(2*n.batchLimit, MaxBatch)
	}
}

// fifo is a queue of requests.
type fifo struct {
	list []*Request
	head int // list[head:] waits
}

func (q *fifo) len() int { return len(q.list) - q.head }

func (q *fifo) push(r *Request) {
	if q.head > 0 && len(q.list) == cap(q.list) {
		k := copy(q.list, q.list[q.head:])
		clear(q.list[k:])
		q.list, q.head = q.list[:k], 0
	}
	q.list = append(q.list, r)
}

func (q *fifo) pop() *Request {
	r := q.list[q.head]
	q.list[q.head] = nil
	q.head++
	if q.head == len(q.list) {
		q.list, q.head = q.list[:0], 0
	}
	return r
}

// flush empties the queue and returns what was in it.
func (q *fifo) flush() []*Request {
	all := q.list[q.head:]
	*q = fifo{}
	return all
}
