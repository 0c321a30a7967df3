package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/overtime"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// round is one question asked of all nodes at once.
//
// A request that times out is counted as silent, by the node's own answer or by expireAnswers, and the round is decided without it. The
// server may still apply it. So that node stays in doubt, and gets a release when the acquisition ends, whatever it answers later.
// internal/node repeats that release until the request can no longer be applied.
type round struct {
	protocol.Question
	kind       roundKind
	firstKey   int // index of the acquisition's key with which Keys begins, see beginWith
	q          *quorum
	acq        *acquisition
	requests   []nodeRequest
	countsFrom *clock.Instant // not nil: its grants count from then, so that it does not prolong a fixed lease
	epoch      node.Epoch     // releases: in which their nodes were chosen

	// Who waits for the verdict, if anybody does.
	done     chan struct{} // a caller: closed at the verdict
	gaveUp   error         // renewals: why that caller did not wait for it; of that caller alone
	watchdog *watchdog     // told without acq.mu
	lateness time.Duration // how much later than planned the watchdog began it

	answersDue clock.Mono // of the watchdog, guarded by its mu: when a node has had its time to answer

	// Guarded by acq.mu.
	begun       bool // a request has left
	limited     bool // see decideAfter
	verdict     verdict
	start       clock.Instant // read before the first request left
	votes       []ballot
	tally       tally
	bridged     int // grants of waiting nodes, also after the verdict
	outstanding int // requests without an answer

	room struct { // saves two allocations
		votes    [usualNodes]ballot
		requests [usualNodes]nodeRequest
	}
}

// ballot is what one node said in one round.
type ballot struct {
	protocol.Answer
	cast bool
	late bool // not cast: it came after an acquire had failed, and tells whether the vote was split
}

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

// newRound makes a round that begins when its first request leaves.
func (q *quorum) newRound(kind roundKind, a *acquisition, ttl time.Duration) *round {
	r := &round{
		Question: protocol.Question{Op: roundKinds[kind].op, Keys: a.keys(), Token: a.token, TTL: ttl, Timeout: a.nodeTimeout,
			Millis: millis(ttl), Proposed: a.fence},
		kind: kind, q: q, acq: a,
		tally: tally{nodes: len(q.nodes), need: q.need, rivalNeeds: q.need},
	}
	r.votes = slices.Grow(r.room.votes[:0], len(q.nodes))[:len(q.nodes)]
	if roundKinds[kind].needs == byMajority {
		r.tally.need = q.majority
	}
	if r.Op.MayCreate() {
		r.Stripes = fence.StripesOf(a.stored(q.voters.Keys))
		if a.fence > 0 { // an acquire proposes one when it leaves
			r.Fence = fence.Text(a.fence)
		}
	}
	r.adaptExpiry()
	return r
}

// ask sends the round to the nodes for which to returns true, or to all if to is nil. The others must have been counted before.
func (r *round) ask(to func(i int) bool) {
	r.enqueue(to)
	r.q.wakeNodes()
}

// enqueue is ask without waking the nodes, so that many rounds can leave together.
func (r *round) enqueue(to func(i int) bool) {
	r.requests = slices.Grow(r.room.requests[:0], len(r.q.nodes))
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
	if r.Op.MayCreate() && (a.phase > held || r.begun && a.phase == asking && a.remaining(now) <= 0 || r.isSuperseded()) {
		return false
	}
	if !r.begun {
		r.begun, r.start = true, now
		if r.Op.Acquires() && a.phase == asking {
			a.began, a.confirmedAt, a.epoch = now, now, r.q.arrears().Epoch()
			a.fence = r.q.fences.Next(now.Mono)
			r.Fence, r.Proposed = fence.Text(a.fence), a.fence
		}
	}
	if !req.sent {
		req.sent, req.sentAt = true, now
		if r.Op.MayCreate() {
			a.grants[req.node].noteSent()
		}
	}
	return true
}

// answered counts an answer, however late this process has come to read it: validity counts from the request. After the verdict, a grant
// still counts for the margin, and for the deadline.
func (r *round) answered(req *nodeRequest, v protocol.Answer) {
	a := r.acq
	if v.Kind == protocol.Denied && r.firstKey > 0 {
		v.Key = (v.Key + r.firstKey) % len(r.Keys)
	}
	if v.Fence > 0 {
		if r.q.fences.TooFar(v.Fence, r.q.clock.Mono()) {
			v = protocol.Failed(r.q.voters.Damaged(req.node))
		}
		r.q.fences.Saw(v.Fence)
	}
	a.mu.Lock()
	v = r.discountCut(req, v)
	v = r.discountEvicted(req, v)
	v = r.attribute(req.node, v)
	if v.Kind == protocol.NoVoteOurs && a.phase == held && r.bridge(req.node) {
		v.Kind = protocol.Granted
		r.bridged++
	}
	if r.Op.MayCreate() {
		r.record(req, v)
	}
	r.weigh(req.node, v)
	r.outstanding--
	decided := r.count(req.node, v)
	unclaimed := r.unclaimedLoss()
	complete := r.Op.MayCreate() && r.outstanding == 0
	a.coverage.complete = a.coverage.complete || complete
	if r.Op.Releases() && r.outstanding == 0 { // any earlier, it could overtake a request of this round
		r.q.arrears().Owe(&req.Request, a.epoch, r.epoch)
	}
	queue := v.Kind == protocol.NotSent && r.Place != protocol.NoPlace && len(r.Keys) == 1 && errors.Is(a.err(), ErrHeld)
	stray := v.Kind == protocol.Denied && r.kind == acquiring && r.Place != protocol.NoPlace && a.phase == dead && r.verdict == won
	a.mu.Unlock()
	if stray { // it has queued a call that was served and has unlocked meanwhile
		r.q.lines.Withdraw(req.node, r.Keys, r.Place)
	}
	if queue { // enough others denied it before this node was asked, but those who wait stand in every queue
		r.q.lines.Join(req.node, r.Keys, r.Place)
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

// record enters the answer to an acquire or a renewal in the lease. a.mu must be held.
func (r *round) record(req *nodeRequest, v protocol.Answer) {
	a, g := r.acq, &r.acq.grants[req.node]
	if req.sent {
		g.noteReturned(v.Kind, req.Resent)
	}
	g.note(v.Kind, r.confirms(req))
	if b := a.bid; b != nil {
		if r.kind == acquiring {
			b.pending--
		}
		switch {
		case v.Kind == protocol.Denied:
			b.queued = true
		case v.Kind == protocol.Granted && a.phase == asking:
			b.fences[req.node] = max(b.fences[req.node], v.Fence)
		}
	}
	if r.Op.Renews() && a.phase == held {
		a.moveDeadline(r.q.majority, r.q.clock.Now)
	}
}

// count casts node i's vote, unless it comes too late for that. It returns whether that decided the round. a.mu must be held.
func (r *round) count(i int, v protocol.Answer) bool {
	if r.verdict != undecided || r.votes[i].cast {
		if r.kind == acquiring && r.verdict != won && !r.votes[i].cast {
			r.votes[i] = ballot{Answer: v, late: true}
		}
		return false
	}
	if v.Kind == protocol.Granted && r.kind.raisesFence() && !r.acq.mayCarry(i) {
		v = protocol.Failed(reasonMore)
	}
	r.cast(i, v)
	return r.conclude()
}

func (r *round) cast(i int, v protocol.Answer) {
	r.votes[i] = ballot{Answer: v, cast: true}
	r.tally.add(v.Kind)
}

// conclude decides the round if the answers so far allow that, and returns whether it did. a.mu must be held.
func (r *round) conclude() bool {
	if r.kind == unlocking && !r.judge() {
		return false
	}
	v := r.tally.verdict()
	switch {
	case v == undecided:
		r.limitSplit()
		return false
	case v == refused && r.hasHeardTooFew(), v == won && r.lingers():
		return false
	}
	return r.decide(v)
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

// timeLeftFor returns how long the round still waits for the answer to a request. Only the node can tell a silent server from an answer
// that we have not read yet. So the round leaves that to the node, and has a limit only against a user's connection that hangs, or if it
// is hurried.
func (r *round) timeLeftFor(req *nodeRequest, now clock.Mono) time.Duration {
	limit := r.Timeout
	if !r.isHurried() {
		limit = max(2*limit, min(r.acq.ttl, defaultTTL))
	}
	return req.sentAt.Mono.Add(limit).Sub(now)
}

// isHurried returns whether a short TTL has cut the round's node timeout below that of the nodes.
func (r *round) isHurried() bool { return r.Timeout < r.q.timeout }

func (r *round) isDecided() bool {
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	return r.verdict != undecided
}

func (r *round) decide(v verdict) bool {
	if r.verdict != undecided {
		return false
	}
	r.verdict = v
	if r.Op.Releases() && v == won {
		r.acq.outcome.release.confirmed = true
	}
	return true
}

// decideAfter limits the wait for the pending answers to d, unless it has a limit already. Then it calls decide. Both have a.mu held.
func (r *round) decideAfter(d time.Duration, decide func() bool) {
	if r.limited {
		return
	}
	r.limited = true
	time.AfterFunc(d, func() {
		r.acq.mu.Lock()
		decided := decide()
		r.acq.mu.Unlock()
		if decided {
			r.announce()
		}
	})
}

func (r *round) announce() {
	if r.done != nil {
		close(r.done)
	}
	if r.watchdog != nil {
		r.watchdog.renewalDone(r)
	}
}

// abandon ends a round that nobody waits for any longer.
func (r *round) abandon() {
	r.acq.mu.Lock()
	decided := r.decide(r.tally.abandoned())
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
			if r.isHurried() {
				overtime.Await(overtime.ForAnswer, func() bool { return r.isDecided() || ctx.Err() != nil })
			}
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
