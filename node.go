package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
)

// round takes one question of a lease to all nodes in parallel, and their answers back to the lease.
//
//	ask --> each node's queue --> Sending --> the server --> Answered --> verdict --> await returns
//
// It starts no goroutine: each node has its own, which sends the requests of many rounds in one batch. Each request has its own timeout,
// and a node that misses it counts as silent. Package internal/node says what becomes of such a request.
type round struct {
	*lease.Round // read-only once the round is sent, like the fields below
	q            *quorum
	requests     []nodeRequest // by node

	// Who waits for the verdict, if anybody does.
	done     chan struct{} // a caller: closed at the verdict
	watchdog *watchdog
}

// nodeRequest is what a round asks of one node. It implements node.Handler and node.Waiters.
type nodeRequest struct {
	node.Request
	round *round
	node  int
}

// ask sends a round for which the caller will wait.
func (q *quorum) ask(question *lease.Round) *round {
	r := q.newRound(question, make(chan struct{}))
	r.enqueue()
	q.nodes.Wake()
	return r
}

// newRound returns a round that is not sent yet. done may be nil.
func (q *quorum) newRound(question *lease.Round, done chan struct{}) *round {
	r, requests := lease.NewPerNode[round, nodeRequest](len(q.nodes.All))
	*r = round{Round: question, q: q, requests: requests, done: done}
	if done != nil && r.Verdict() != lease.Undecided { // by the nodes that it need not ask
		close(done)
	}
	return r
}

// enqueue gives each node its request. It does not wake the nodes, so that many rounds can leave together.
func (r *round) enqueue() {
	r.q.nodes.Submit(r.Op, func(i int) *node.Request {
		if !r.Asks(i) {
			return nil
		}
		req := &r.requests[i]
		req.Question, req.Handler, req.round, req.node = &r.Question, req, r, i
		return &req.Request
	})
}

func (req *nodeRequest) Sending(now clock.Instant) bool { return req.round.Sending(req.node, now) }

func (req *nodeRequest) HasLeft(place protocol.Place, key string) bool {
	return req.round.q.lines.HasLeft(place, key)
}

func (req *nodeRequest) Answered(answer protocol.Answer) {
	r, q := req.round, req.round.q

	// 1. A fencing token that only a damaged counter can have given would use up the numbers for everybody.
	if answer.Fence > 0 {
		if q.nodes.Fences.TooFar(answer.Fence, q.clock.Mono()) {
			answer = protocol.Failed(q.voters.DamagedCounterError(req.node))
		}
		q.nodes.Fences.Saw(answer.Fence)
	}

	// 2. Count the answer.
	reply := lease.Reply{Answer: answer, Node: req.node, Resent: req.Resent, LastSecond: req.LastSecond()}
	effects := r.Answered(&reply)

	// 3. Do what follows from it.
	if effects.Complete && r.Op.Releases() {
		acquired, released := r.Epochs()
		q.nodes.ForwardRelease(&req.Request, acquired, released)
	}
	switch effects.Queue {
	case lease.QueueJoin:
		q.lines.Join(req.node, r.Keys, r.Place)
	case lease.QueueLeave:
		q.lines.Withdraw(req.node, r.Keys, r.Place)
	}
	if reply.Kind == protocol.Refilled {
		q.report.counters.refilled.Add(1)
	}
	if reply.NoQueues {
		q.lines.Refuses(req.node)
	}
	if effects.Loss != nil {
		q.carryOut(r.Lease, r.Lease.Lose(effects.Loss))
	}
	r.advance(effects.Progress)
	if effects.Complete && r.Op.MayCreate() {
		q.report.margin(r.Lease)
	}
}

// pace returns the unit by which retries of a round are timed: its timeout, without the extra patience for a lone node.
func (q *quorum) pace(r *round) time.Duration { return min(r.Timeout, q.nodes.Timeout()) }

// advance announces the verdict, or sets a timer for it.
func (r *round) advance(p lease.Progress) {
	switch {
	case p.Limited:
		time.AfterFunc(p.Limit, func() { r.advance(lease.Progress{Decided: r.CutOff()}) })
	case p.Decided && r.done != nil:
		close(r.done)
	case p.Decided && r.watchdog != nil:
		r.watchdog.renewalDone(r.Round)
	}
}

// await returns nil once the round is decided, which never takes the slowest node. If ctx ends or enough is closed first, it decides the
// round by the answers so far, and returns ctx's error or ErrClosed.
func (r *round) await(ctx context.Context, enough <-chan struct{}) error {
	timer, _ := r.q.timers.Get().(*time.Timer)
	if timer == nil {
		timer = time.NewTimer(clock.Forever)
	}
	timer.Reset(r.Timeout)
	defer r.q.timers.Put(timer)
	defer timer.Stop()
	for {
		select {
		case <-r.done:
			return nil
		case <-timer.C:
			if r.Timeout < r.q.timeout { // cut by a short TTL, so it ends before the nodes take their last look for answers
				overtime.Await(overtime.ForAnswer, func() bool { return r.Verdict() != lease.Undecided || ctx.Err() != nil })
			}
			next, progress := r.Expire()
			r.advance(progress)
			timer.Reset(next)
		case <-ctx.Done():
			r.Abandon()
			return ctx.Err()
		case <-enough:
			r.Abandon()
			return ErrClosed
		}
	}
}
