package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Round is one question asked of all nodes at once. Its sender calls Sending before each request leaves, and Answered once for each
// node that it Asks.
//
// A request that times out counts as silent, and the round is decided without it. The server may still apply it. So that node stays in
// doubt, and gets a release when the lock ends, whatever it answers later.
type Round struct {
	protocol.Question               // read-only once the first request has left
	Acquisition       *Acquisition  // read-only once the round is sent, like the others of this group
	Lateness          time.Duration // how much later than planned the watchdog began it
	Scheduled         bool          // the watchdog has begun it, and no caller waits for it
	Done              chan struct{} // its sender closes it at the verdict; nil if no caller waits for that
	kind              roundKind
	firstKey          int            // index of the lock's key with which Keys begins, see beginWith
	countsFrom        *clock.Instant // not nil: its grants count from then, so that it does not prolong a fixed lease
	epoch             protocol.Epoch // releases: in which their nodes were chosen

	// Guarded by Acquisition.mu.
	begun       bool // a request has left
	limited     bool // it has asked to be cut off, see Effects
	endsWork    bool // it is the first round of a minimum hold, and its Unlock has not returned
	verdict     Verdict
	start       clock.Instant // read before the first request left
	answersDue  clock.Mono    // when Expire is due
	votes       ballots
	tally       tally
	bridged     int // grants of waiting nodes, also after the verdict
	outstanding int // requests without an answer
}

// longestBackstop limits how long a round waits for a node that neither answers nor reports a timeout.
const longestBackstop = 30 * time.Second

// newRound makes a round for all nodes, which gives the keys an expiry of ttl.
//
// A round that may set the keys also raises the nodes' counters to the lock's fencing token, so that a node which has lost them learns it
// again. A token that is years ahead of the clocks is left out: it would damage each counter again that an operator has just repaired.
func newRound(kind roundKind, a *Acquisition, ttl time.Duration) *Round {
	env := a.env
	r, votes := newPerNode[Round, Ballot](env.N)
	*r = Round{
		Question: protocol.Question{Op: roundKinds[kind].op, Keys: a.Keys(), Token: a.Token, TTL: ttl, Timeout: a.NodeTimeout,
			Millis: protocol.Millis(ttl), Proposed: a.fence},
		kind: kind, Acquisition: a, outstanding: env.N, votes: votes,
		tally: tally{nodes: env.N, need: env.K, rivalNeeds: env.K},
	}
	if roundKinds[kind].needs == byMajority {
		r.tally.need = protocol.Majority(env.N)
	}
	if r.Op.MayCreate() {
		r.Stripes = fence.StripesOf(a.Stored(env.Keys))
		switch {
		case a.phase == held && env.Fences.IsFromTheFuture(a.fence, env.Clock.Mono()):
			r.Fence = fence.Text(0)
		case a.fence > 0: // an acquire proposes one when it leaves
			r.Fence = fence.Text(a.fence)
		}
	}
	switch {
	case a.Mode == InTransit && r.Op.MayCreate(): // the keys expire at the handoff's limit, so that the limit holds without us
		r.Millis = max(1, min(r.Millis, protocol.Millis(a.proof.keep().left(env.Clock.Now()))))
	case r.Op == protocol.Renew && (a.MinHold > 0 || a.proof.IsLease()): // applied late, it must not shorten a long expiry
		r.Op = protocol.Lengthen
	}
	return r
}

// forCaller gives a new round the channel on which a caller waits for its verdict, and returns the round.
func (r *Round) forCaller() *Round {
	r.Done = make(chan struct{})
	return r
}

// skip takes node i out of a new round.
func (r *Round) skip(i int) {
	r.votes[i].Skipped = true
	r.outstanding--
}

// Asks returns whether node i gets a request. That never changes.
func (r *Round) Asks(i int) bool { return !r.votes[i].Skipped }

// Verdict returns the outcome so far. A round that skips nodes may be decided before it is sent.
func (r *Round) Verdict() Verdict {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return r.verdict
}

// NeedsAll returns whether the round is undecided, and cannot spare another silent node.
func (r *Round) NeedsAll() bool {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return r.verdict == Undecided && r.tally.nodes-r.tally.silent <= r.tally.need
}

// Sending returns whether the request for node i may leave now. It may not if nobody wants it any more, or if it can no longer be answered
// in time. A request that leaves may create the keys, so its node gets a release later. Both are decided under one mutex: no request can
// slip out after the release.
func (r *Round) Sending(i int, now clock.Instant) bool {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	tooLate := r.begun && a.phase == asking && a.proof.validityLeft(now) <= 0
	if r.Op.MayCreate() && (a.phase > held || tooLate || r.isSuperseded()) {
		return false
	}
	if !r.begun {
		r.begun, r.start = true, now
		if r.Op.Acquires() && a.phase == asking {
			a.proof.began, a.proof.confirmedAt, a.epoch = now, now, a.env.Servers.Epoch()
			a.fence = a.env.Fences.Next(now.Mono)
			r.Fence, r.Proposed = fence.Text(a.fence), a.fence
		}
	}
	if b := &r.votes[i]; !b.Sent {
		b.Sent, b.sentAt = true, now
		if r.Op.MayCreate() {
			a.proof.grants[i].noteSent()
		}
	}
	return true
}

// Expire counts the nodes that have not answered in time as silent. It returns when to call it next: within a node timeout, because
// requests may still wait to be sent.
//
// Only the transport can tell a silent server from an answer that we have not read yet, so timeouts are its job. A round has a limit only
// against a user's connection that hangs, or if a short TTL has cut its timeout below that of the transport. Even then it
// waits until the transport has found the node late, unless its timeout is too short for that.
func (r *Round) Expire() (next time.Duration, e Effects) {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return r.expire()
}

func (r *Round) expire() (next time.Duration, e Effects) {
	env := r.Acquisition.env
	now, next := env.Clock.Mono(), r.Timeout
	backstop := max(2*r.Timeout, min(r.Acquisition.proof.TTL, longestBackstop))
	isShort := r.Timeout < env.NodeTimeout
	for i, b := range r.votes {
		if b.Cast || b.Skipped {
			continue
		}
		isLate, waited := isShort && env.Servers.IsLate(i), now.Sub(b.sentAt.Mono)
		switch {
		case !b.Sent && (!isLate || now < r.answersDue): // its time has not begun
		case b.Sent && waited < r.Timeout:
			next = min(next, r.Timeout-waited)
		case isLate, r.Timeout < env.BaseTimeout, waited >= backstop:
			e = cmp.Or(r.count(i, protocol.Failed(reason.Timeout(r.Timeout))), e)
		case isShort: // this process is behind, and the transport has yet to look
			next = min(next, env.BaseTimeout/4)
		default:
			next = min(next, backstop-waited)
		}
	}
	r.answersDue = now.Add(next)
	return next, e
}

// CutOff decides a round without its slowest nodes, if the reason for which it asked for that still holds, see conclude.
func (r *Round) CutOff() Effects {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	switch {
	case r.kind == unlocking:
		return r.decide(Won)
	case r.isSplitTry():
		return r.decide(Refused)
	}
	return Effects{}
}

// Abandon decides a round for which nobody waits any longer.
func (r *Round) Abandon() {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	r.decide(r.tally.abandoned())
}

// count casts node i's vote, unless it comes too late for that. A late answer to a failed acquire is kept for Contest.
func (r *Round) count(i int, v protocol.Answer) Effects {
	a, b := r.Acquisition, &r.votes[i]
	if r.verdict != Undecided || b.Cast {
		if r.kind == acquiring && r.verdict != Won && !b.Cast {
			b.setAnswer(v)
			b.late = true
		}
		return Effects{}
	}
	if v.Kind == protocol.Granted && r.kind.raisesFence() && !a.proof.grants[i].mayCarry(a.bid.fences[i], a.fence) {
		v = protocol.Failed(reasonHigherFence)
	}
	r.cast(i, v)
	return r.conclude()
}

func (r *Round) cast(i int, v protocol.Answer) {
	b := &r.votes[i]
	b.setAnswer(v)
	b.Cast, b.late = true, false
	r.tally.add(v.Kind)
}

// conclude decides the round as soon as its tally does, with five exceptions. None of them makes a lock: they only delay a release, or
// hasten or delay the failure of an acquire.
func (r *Round) conclude() Effects {
	env, t := r.Acquisition.env, &r.tally
	switch v := t.verdict(); {
	case r.kind == unlocking && !r.judgeUnlock():
		// The pending answers may still show a loss.
	case v == Undecided && !r.limited && t.granted+t.denied >= t.need && r.isSplitTry():
		// The first K answers show a split vote, so the other nodes get only a quarter longer. The contenders can settle it without them,
		// but only if all give their grants back at about the same time.
		return r.limit(max(ShortestStep, env.Clock.Mono().Sub(r.start.Mono)/4))
	case v == Refused && t.pending() > 0 && t.granted+t.denied < protocol.Majority(t.nodes) && r.isSplitTry():
		// Fewer than a majority can refuse a try, but they cannot tell a new holder from a split vote.
	case v == Refused && t.pending() > 0 && r.awaitsHolder():
		// The denials so far may all be for abandoned attempts.
	case v == Won && r.kind == unlocking && env.Polls && r.begun && t.pending() > 0:
		// The Unlock of a polling pool waits for all nodes, as other libraries do, but at most twice as long as for its quorum. Otherwise a
		// caller that locks again at once would leave the key free on fewer nodes than theirs, and get most locks.
		return r.limit(env.Clock.Mono().Sub(r.start.Mono))
	case v != Undecided:
		return r.decide(v)
	}
	return Effects{}
}

// limit asks for a cutoff after d, unless the round has one already.
func (r *Round) limit(d time.Duration) Effects {
	if r.limited {
		return Effects{}
	}
	r.limited = true
	return Effects{CutOff: r, CutOffIn: d}
}

// decide sets the verdict, unless there is one already.
func (r *Round) decide(v Verdict) Effects {
	if r.verdict != Undecided {
		return Effects{}
	}
	r.verdict = v
	if r.Op.Releases() && v == Won {
		r.Acquisition.outcome.released = true
	}
	if r.endsWork {
		r.Acquisition.proof.long.unlocking = false
	}
	return Effects{Decided: r}
}
