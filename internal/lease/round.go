package lease

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Round is one request to all nodes at once. The sender calls Sending before each node's request
// leaves, and Answered once for each node for which Asks is true.
//
// A node that times out counts as silent, and the round is decided without it. The server may still
// apply the request, so the node stays in doubt, and gets a release when the lock ends, whatever it
// answers later.
type Round struct {
	protocol.Question               // read-only once the first request has left
	Acquisition       *Acquisition  // this group is read-only once the round is sent
	Lateness          time.Duration // how late the watchdog began the round
	Scheduled         bool          // begun by the watchdog; no caller waits
	Done              chan struct{} // closed by the sender at the verdict; nil if nobody waits
	kind              roundKind
	firstKey          int            // the lock's index of Keys[0], see beginWith
	countsFrom        *clock.Instant // if set, grants count from then: a fixed lease must not grow
	epoch             protocol.Epoch // of a release: when its nodes were chosen

	// Guarded by Acquisition.mu.
	begun       bool // a request has left
	limited     bool // a cutoff was requested, see Effects.CutOff
	endsWork    bool // the first round of a minimum hold, while its Unlock has not returned
	verdict     Verdict
	start       clock.Instant // read before the first request left
	answersDue  clock.Mono    // when Expire is due
	votes       ballots
	tally       tally
	bridged     int // grants of nodes without a vote (see bridge), also after the verdict
	outstanding int // requests without an answer
}

// longestBackstop limits how long a round waits for a node that neither answers nor reports a
// timeout.
const longestBackstop = 30 * time.Second

// newRound makes a round for all nodes. ttl is the expiry to set or, for a release, the longest
// expiry that the keys may have.
//
// A round that may set the keys also raises the nodes' counters to the lock's fencing token, which
// restores lost counters. A token that is years ahead of the clocks is left out, because it would
// again damage counters that an operator has just repaired.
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
		case a.fence > 0: // an acquire gets its proposal in Sending
			r.Fence = fence.Text(a.fence)
		}
	}
	switch {
	case a.Mode == InTransit && r.Op.MayCreate():
		// The keys expire at the handoff's limit, so that the limit holds without this process.
		r.Millis = max(1, min(r.Millis, protocol.Millis(a.proof.keep().left(env.Clock.Now()))))
	case r.Op == protocol.Renew && (a.MinHold > 0 || a.proof.IsLease()):
		// A renewal that is applied late must not shorten a long expiry.
		r.Op = protocol.Lengthen
	}
	return r
}

// forCaller gives a new round the channel on which a caller waits for its verdict, and returns the
// round.
func (r *Round) forCaller() *Round {
	r.Done = make(chan struct{})
	return r
}

// skip takes node i out of a new round.
func (r *Round) skip(i int) {
	r.votes[i].Skipped = true
	r.outstanding--
}

// Asks returns whether node i gets a request. The result never changes.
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

// Sending returns whether the request for node i may leave now. A request that may create the keys
// is dropped if the lock has ended, the acquire's validity is used up, or a minimum hold has
// replaced the renewal (isSuperseded). Otherwise its node is marked for a later release. Both
// happen under one mutex, so no request can slip out after the release.
//
// An acquire's first request starts the validity, and fixes the proposed fencing token.
func (r *Round) Sending(i int, now clock.Instant) bool {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	tooLate := r.begun && a.phase == asking && a.proof.validityLeft(now) <= 0
	if r.Op.MayCreate() && (a.phase > held || tooLate || r.isSuperseded()) {
		return false
	}
	// Behind the holder's lock delay, this request would give its keys a whole TTL again.
	if r.kind == following && a.gates().own.IsDismissed() {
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

// Expire counts the nodes that have not answered in time as silent. It returns the delay until the
// next call, which is at most a node timeout, because requests may still be unsent.
//
// Timeouts are the transport's job, because only the transport can tell a silent server from an
// unread answer. Expire is a backstop for two cases: a user-supplied connection hangs, or a short
// TTL has cut the round's timeout below the transport's. In the second case Expire still waits for
// the transport to find the node late, unless the round's timeout is below BaseTimeout.
func (r *Round) Expire() (next time.Duration, e Effects) {
	r.Acquisition.mu.Lock()
	defer r.Acquisition.mu.Unlock()
	return r.expire()
}

// expire implements Expire.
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
		case !b.Sent && (!isLate || now < r.answersDue): // unsent, so its timeout has not begun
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

// CutOff decides a round without its slowest nodes, after the delay that conclude has set. An
// Unlock has its quorum already, and is won. A TryLock is refused if its answers still show a split
// vote.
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

// count casts node i's vote, unless the round is decided or the node has voted. A late answer to a
// failed acquire is kept, because it may show a split vote (Contest). In a round from newRaise, a
// grant counts only if the node can accept the lock's fencing token.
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

// cast stores v in node i's ballot, and adds it to the tally.
func (r *Round) cast(i int, v protocol.Answer) {
	b := &r.votes[i]
	b.setAnswer(v)
	b.Cast, b.late = true, false
	r.tally.add(v.Kind)
}

// conclude decides the round as soon as the tally has a verdict, with five exceptions. No exception
// grants a lock: they only delay a release, or hasten or delay the failure of an acquire.
func (r *Round) conclude() Effects {
	env, t := r.Acquisition.env, &r.tally
	switch v := t.verdict(); {
	case (r.kind == unlocking || r.endsWork) && !r.judgeUnlock():
		// The pending answers may still show that the lock was lost.
	case v == Undecided && !r.limited && t.granted+t.denied >= t.need && r.isSplitTry():
		// The first K answers show a split vote, so wait only a quarter longer for the other nodes.
		// The contenders can settle the vote without those nodes, but only if all release their
		// grants at about the same time.
		return r.limit(max(ShortestStep, env.Clock.Mono().Sub(r.start.Mono)/4))
	case v == Refused && t.pending() > 0 && t.granted+t.denied < protocol.Majority(t.nodes) && r.isSplitTry():
		// A minority can refuse a TryLock, but cannot tell a new holder from a split vote.
	case v == Refused && t.pending() > 0 && r.awaitsHolder():
		// The denials so far may all come from keys of abandoned attempts.
	case v == Won && r.kind == unlocking && env.Polls && r.begun && t.pending() > 0:
		// The Unlock of a polling pool waits for all nodes, as other libraries do, but at most
		// twice as long as for its quorum. Otherwise a caller that locks again at once would leave
		// the key free on fewer nodes than the clients of those libraries do, and would win most
		// locks.
		return r.limit(env.Clock.Mono().Sub(r.start.Mono))
	case v != Undecided:
		return r.decide(v)
	}
	return Effects{}
}

// limit asks the pool to call CutOff after d, at most once per round.
func (r *Round) limit(d time.Duration) Effects {
	if r.limited {
		return Effects{}
	}
	r.limited = true
	return Effects{CutOff: r, CutOffIn: d}
}

// decide sets the verdict, unless the round is already decided.
func (r *Round) decide(v Verdict) Effects {
	if r.verdict != Undecided {
		return Effects{}
	}
	r.verdict = v
	if r.Op.Releases() && v == Won {
		r.Acquisition.outcome.released = true
	}
	if r.endsWork { // Unlock has its answer, so the minimum hold may end
		r.Acquisition.proof.long.unlocking = false
	}
	return Effects{Decided: r}
}
