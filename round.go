package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters"
)

// round is one question asked of all nodes at once.
type round struct {
	protocol.Question
	q          *quorum
	acq        *acquisition
	requests   []nodeRequest
	need       int
	countsFrom *clock.Instant // not nil: its grants count from then, so that it does not prolong a lease
	raising    bool           // part of an acquire: a renewal that counts who carries the fence

	// Guarded by acq.mu.
	begun       bool          // a request has left
	start       clock.Instant // read before the first one did
	votes       []ballot
	granted     int
	denied      int
	unknown     int // no answer
	outstanding int // requests without an answer
	verdict     verdict
	tally       lossTally     // renew, judged release
	lateness    time.Duration // renew: how much later than planned it began
	gaveUp      error         // renew: why its caller did not wait for the verdict; of that caller alone

	done    chan struct{} // closed at the verdict; nil where nobody waits
	planned bool          // the watchdog began it, and is told of the verdict, without acq.mu
}

// ballot is what one node said in one round.
type ballot struct {
	protocol.Answer
	cast bool
}

type verdict uint8

const (
	undecided verdict = iota
	won               // enough grants, in time
	refused           // the denials alone put the quorum out of reach
	unknown           // too few answers, or too late
)

// nodeRequest is what a round asks of one node. It implements handler.
type nodeRequest struct {
	node.Request
	round  *round
	node   int           // index of the node
	sent   bool          // it has left, at least once
	sentAt clock.Instant // read before it left for the first time
}

func (r *nodeRequest) Sending(now clock.Instant) bool { return r.round.sending(r, now) }
func (r *nodeRequest) Answered(v protocol.Answer)     { r.round.answered(r, v) }

// newRound is a round that begins when its first request leaves.
func (q *quorum) newRound(o protocol.Op, a *acquisition, ttl time.Duration, need int) *round {
	return &round{
		Question: protocol.Question{Op: o, Keys: a.keys, Token: a.token, TTL: ttl, Timeout: a.nodeTimeout,
			Millis: millis(ttl), Stripes: a.stripes, Fence: a.fenceText, Proposed: a.fence},
		q: q, acq: a, need: need, votes: make([]ballot, len(q.nodes)),
	}
}

// ask sends the round to the nodes for which to returns true, or to all if to is nil. The others must have been counted before.
func (r *round) ask(to func(i int) bool) {
	r.enqueue(to)
	r.q.wakeNodes()
	if r.raising && len(r.requests) == 0 {
		r.abandon() // nobody can be raised
	}
}

// enqueue is ask without waking the nodes, so that many rounds can leave together.
func (r *round) enqueue(to func(i int) bool) {
	r.requests = make([]nodeRequest, 0, len(r.q.nodes))
	for i := range r.q.nodes {
		if to == nil || to(i) {
			r.requests = append(r.requests, nodeRequest{Request: node.Request{Question: &r.Question}, round: r, node: i})
		}
	}
	r.outstanding = len(r.requests)
	if r.Op.Acquires() {
		// Preempted between two nodes, a caller would be first in one queue and last in the others, and its validity would run out there.
		r.q.queueing.Lock()
		defer r.q.queueing.Unlock()
	}
	for i := range r.requests {
		req := &r.requests[i]
		req.Handler = req
		r.q.nodes[req.node].Submit(&req.Request)
	}
}

// sending drops a request that nobody wants any more, or that can no longer be answered in time. A request that leaves may create the key,
// so that node gets a release later. Both are decided under one mutex: no request can slip out after the release.
func (r *round) sending(req *nodeRequest, now clock.Instant) bool {
	a := r.acq
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.Op.MayCreate() && (a.phase > held || r.begun && a.phase == asking && a.remaining(now) <= 0) {
		return false
	}
	if !r.begun {
		r.begun, r.start = true, now
		if r.Op.Acquires() && a.phase == asking {
			a.began, a.confirmedAt = now, now
			a.setFence(r.q.fences.Next(now.Mono))
			r.Fence, r.Proposed = a.fenceText, a.fence
		}
	}
	if !req.sent {
		req.sent, req.sentAt = true, now
		if r.Op.MayCreate() {
			a.noteSent(req.node)
		}
	}
	return true
}

// answered counts an answer. One that comes after the node timeout cannot decide the round. But a late grant still counts for the margin,
// and for the deadline.
func (r *round) answered(req *nodeRequest, v protocol.Answer) {
	a := r.acq
	if v.Fence > 0 {
		if r.q.fences.TooFar(v.Fence, r.q.clock.Mono()) {
			v = protocol.Failed(voters.Damaged(r.q.voters.State))
		}
		r.q.fences.Saw(v.Fence)
	}
	a.mu.Lock()
	if v.Kind == protocol.NoVoteOurs && a.phase == held && r.q.voters.RenewalCounts(req.node, a.remaining(r.q.clock.Now())) {
		v.Kind = protocol.Granted
	}
	if r.Op.MayCreate() {
		if req.sent {
			a.grants[req.node].unanswered--
		}
		at := req.sentAt
		if r.countsFrom != nil {
			at = *r.countsFrom
		}
		a.note(req.node, v, at, req.Resent || req.sent && v.Kind == protocol.NoAnswer)
		if r.Op.Renews() && a.phase == held {
			a.moveDeadline(r.q.majority, r.q.clock.Now)
		}
	}
	r.weigh(req.node, v)
	r.outstanding--
	if r.verdict == undecided && req.sent && r.timeLeftFor(req, r.q.clock.Mono()) < 0 {
		v = protocol.Failed(reason.Timeout(r.Timeout))
	}
	decided := r.count(req.node, v)
	unclaimed := r.unclaimedLoss()
	complete := r.Op.MayCreate() && r.outstanding == 0
	a.allAnswered = a.allAnswered || complete
	queue := v.Kind == protocol.NotSent && r.Place != "" && len(r.Keys) == 1 && errors.Is(a.err, ErrHeld)
	a.mu.Unlock()
	if queue { // enough others denied it before this node was asked, but those who wait stand in every queue
		r.q.PassOn(req.node, r.Keys, protocol.Join(r.Place))
	}
	if v.Kind == protocol.Refilled {
		r.q.counters.refilled.Add(1)
	}
	if v.NoQueues {
		r.q.lines.Refuses(req.node)
	}
	if unclaimed != nil {
		r.q.lose(a, unclaimed)
	}
	if decided {
		r.announce()
	}
	if complete {
		r.q.reportMargin(a)
	}
}

// count adds an answer to the tally. It returns whether that decided the round. a.mu must be held.
func (r *round) count(i int, v protocol.Answer) bool {
	if r.verdict != undecided || r.votes[i].cast {
		return false
	}
	r.votes[i] = ballot{v, true}
	switch {
	case v.Kind == protocol.Granted && r.raising && !r.acq.mayCarry(i):
		r.votes[i] = ballot{protocol.Failed(reasonMore), true}
		r.unknown++
	case v.Kind == protocol.Granted:
		r.granted++
	case v.Kind == protocol.Denied, v.Kind == protocol.Refilled:
		r.denied++
	default:
		r.unknown++
	}
	return r.conclude()
}

// conclude decides the round if the answers so far allow that, and returns whether it did. a.mu must be held.
func (r *round) conclude() bool {
	n := len(r.q.nodes)
	pending := n - r.granted - r.denied - r.unknown
	if r.Op == protocol.Unlock && !r.judge(pending) {
		return false
	}
	switch {
	case r.granted >= r.need:
		return r.decide(won)
	case n-r.denied < r.need:
		if pending > 0 && r.tally.revoked > 0 && r.lossReason() != LossRevoked {
			return false // the others tell whether a rival can have it
		}
		return r.decide(refused)
	case n-r.denied-r.unknown < r.need && n-r.denied-pending >= r.need:
		// Out of reach, and those who have not answered cannot turn "nobody knows" into "held" any more.
		return r.decide(unknown)
	}
	return false
}

// verdictSoFar returns the verdict of a round that was not won: refused only if the denials alone prove it.
func (r *round) verdictSoFar() verdict {
	if len(r.q.nodes)-r.denied < r.need {
		return refused
	}
	return unknown
}

// expireAnswers counts nodes that have not answered in time as silent. It returns when to call it next: a node timeout from now at most,
// because requests may still wait to be sent.
func (r *round) expireAnswers() time.Duration {
	r.acq.mu.Lock()
	now := r.q.clock.Mono()
	next, decided := r.Timeout, false
	for i := range r.requests {
		req := &r.requests[i]
		if !req.sent || r.votes[req.node].cast {
			continue
		}
		if left := r.timeLeftFor(req, now); left > 0 {
			next = min(next, left)
		} else {
			decided = r.count(req.node, protocol.Failed(reason.Timeout(r.Timeout))) || decided
		}
	}
	r.acq.mu.Unlock()
	if decided {
		r.announce()
	}
	return next
}

// timeLeftFor returns how long the round still waits for the answer to a request. The node itself notices that its server is silent. The
// round waits for less only if its own node timeout is shorter, and gives up by itself after twice the node timeout.
func (r *round) timeLeftFor(req *nodeRequest, now time.Duration) time.Duration {
	limit := r.Timeout
	if limit == r.q.timeout {
		limit *= 2
	}
	return req.sentAt.Mono + limit - now
}

func (r *round) decide(v verdict) bool {
	if r.verdict != undecided {
		return false
	}
	r.verdict = v
	if r.Op.Releases() && v == won {
		r.acq.released = true
	}
	return true
}

func (r *round) announce() {
	if r.done != nil {
		close(r.done)
	}
	if r.planned {
		r.q.watchdog.renewalDone(r)
	}
}

// abandon ends a round that nobody waits for any longer.
func (r *round) abandon() {
	r.acq.mu.Lock()
	decided := r.decide(r.verdictSoFar())
	r.acq.mu.Unlock()
	if decided {
		r.announce()
	}
}

// await returns once the round is decided, ctx has ended or the pool is closing. It returns ctx's error, ErrClosed or nil. It never waits
// for I/O.
func (r *round) await(ctx context.Context, closed <-chan struct{}) error {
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
			timer.Reset(r.expireAnswers())
		case <-ctx.Done():
			r.abandon()
			return ctx.Err()
		case <-closed:
			r.abandon()
			return ErrClosed
		}
	}
}
