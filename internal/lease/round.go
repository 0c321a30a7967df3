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
// doubt, and gets a release when the lease ends, whatever it answers later.
type Round struct {
	protocol.Question               // read-only once the first request has left
	Lease             *Lease        // read-only once the round is sent, like the others of this group
	Lateness          time.Duration // how much later than planned the watchdog began it
	kind              roundKind
	firstKey          int            // index of the lease's key with which Keys begins, see BeginWith
	countsFrom        *clock.Instant // not nil: its grants count from then, so that it does not prolong a fixed lease
	epoch             protocol.Epoch // releases: in which their nodes were chosen

	// Guarded by Lease.mu.
	begun       bool // a request has left
	limited     bool // it has asked for a cutoff, see Progress
	endsWork    bool // it is the first round of a minimum hold, and its Unlock has not returned
	verdict     Verdict
	start       clock.Instant // read before the first request left
	answersDue  clock.Mono    // when Expire is due
	votes       ballots
	tally       tally
	bridged     int // grants of waiting nodes, also after the verdict
	outstanding int // requests without an answer
}

// Progress is what an answer or a timeout has done to the verdict.
type Progress struct {
	Decided bool // it has decided the round; true once at most
	Limited bool // call CutOff after Limit; true once at most
	Limit   time.Duration
}

// longestBackstop limits how long a round waits for a node that neither answers nor reports a timeout.
const longestBackstop = 30 * time.Second

// newRound makes a round for all nodes, which gives the keys an expiry of ttl.
func newRound(kind roundKind, l *Lease, ttl time.Duration) *Round {
	env := l.env
	r, votes := NewPerNode[Round, Ballot](env.N)
	*r = Round{
		Question: protocol.Question{Op: roundKinds[kind].op, Keys: l.Keys(), Token: l.Token, TTL: ttl, Timeout: l.NodeTimeout,
			Millis: protocol.Millis(ttl), Proposed: l.fence},
		kind: kind, Lease: l, outstanding: env.N, votes: votes,
		tally: tally{nodes: env.N, need: env.K, rivalNeeds: env.K},
	}
	if roundKinds[kind].needs == byMajority {
		r.tally.need = protocol.Majority(env.N)
	}
	if r.Op.MayCreate() {
		r.Stripes = fence.StripesOf(l.Stored(env.Keys))
		switch {
		case l.phase == held && env.Fences.IsFromTheFuture(l.fence, env.Clock.Mono()):
			r.Fence = fence.Text(0)
		case l.fence > 0: // an acquire proposes one when it leaves
			r.Fence = fence.Text(l.fence)
		}
	}
	switch {
	case l.Kind == InTransit && r.Op.MayCreate(): // the keys expire at the handoff's limit, so that the limit holds without us
		r.Millis = max(1, min(r.Millis, protocol.Millis(l.proof.keep().left(env.Clock.Now()))))
	case r.Op == protocol.Renew && (l.MinHold > 0 || l.proof.IsLease()): // applied late, it must not shorten a long expiry
		r.Op = protocol.Lengthen
	}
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
	r.Lease.mu.Lock()
	defer r.Lease.mu.Unlock()
	return r.verdict
}

// Sending returns whether the request for node i may leave now. It may not if nobody wants it any more, or if it can no longer be answered
// in time. A request that leaves may create the keys, so its node gets a release later. Both are decided under one mutex: no request can
// slip out after the release.
func (r *Round) Sending(i int, now clock.Instant) bool {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	if r.Op.MayCreate() && (l.phase > held || r.begun && l.phase == asking && l.proof.remaining(now) <= 0 || r.isSuperseded()) {
		return false
	}
	if !r.begun {
		r.begun, r.start = true, now
		if r.Op.Acquires() && l.phase == asking {
			l.proof.began, l.proof.confirmedAt, l.epoch = now, now, l.env.Servers.Epoch()
			l.fence = l.env.Fences.Next(now.Mono)
			r.Fence, r.Proposed = fence.Text(l.fence), l.fence
		}
	}
	if b := &r.votes[i]; !b.Sent {
		b.Sent, b.sentAt = true, now
		if r.Op.MayCreate() {
			l.proof.grants[i].noteSent()
		}
	}
	return true
}

// Expire counts the nodes that have not answered in time as silent. It returns when to call it next: within a node timeout, because
// requests may still wait to be sent.
//
// Only the transport can tell a silent server from an answer that we have not read yet, so timeouts are its job. A round has a limit only
// against a user's connection that hangs, or if a short TTL has cut its timeout below that of the transport.
func (r *Round) Expire() (next time.Duration, p Progress) {
	l := r.Lease
	l.mu.Lock()
	defer l.mu.Unlock()
	now, limit, next := l.env.Clock.Mono(), r.Timeout, r.Timeout
	if limit >= l.env.NodeTimeout {
		limit = max(2*limit, min(l.proof.TTL, longestBackstop))
	}
	for i, b := range r.votes {
		switch left := b.sentAt.Mono.Add(limit).Sub(now); {
		case !b.Sent || b.Cast:
		case left > 0:
			next = min(next, left)
		default:
			p = cmp.Or(r.count(i, protocol.Failed(reason.Timeout(r.Timeout))), p)
		}
	}
	r.answersDue = now.Add(next)
	return next, p
}

// CutOff ends the wait that a Progress has limited. It returns whether that has decided the round.
func (r *Round) CutOff() bool {
	r.Lease.mu.Lock()
	defer r.Lease.mu.Unlock()
	if r.kind == unlocking {
		return r.decide(Won)
	}
	return r.isSplitTry() && r.decide(Refused)
}

// Abandon decides a round for which nobody waits any longer.
func (r *Round) Abandon() {
	r.Lease.mu.Lock()
	defer r.Lease.mu.Unlock()
	r.decide(r.tally.abandoned())
}

// count casts node i's vote, unless it comes too late for that.
func (r *Round) count(i int, v protocol.Answer) Progress {
	l, b := r.Lease, &r.votes[i]
	if r.verdict != Undecided || b.Cast {
		if r.kind == acquiring && r.verdict != Won && !b.Cast {
			b.setAnswer(v)
			b.late = true
		}
		return Progress{}
	}
	if v.Kind == protocol.Granted && r.kind.raisesFence() && !l.proof.grants[i].mayCarry(l.bid.fences[i], l.fence) {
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

// conclude decides the round as soon as its tally does, with five exceptions.
func (r *Round) conclude() Progress {
	env, t := r.Lease.env, &r.tally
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
		return Progress{Decided: r.decide(v)}
	}
	return Progress{}
}

// limit asks for a cutoff after d, unless the round has one already.
func (r *Round) limit(d time.Duration) Progress {
	if r.limited {
		return Progress{}
	}
	r.limited = true
	return Progress{Limited: true, Limit: d}
}

// decide sets the verdict. It returns false if there is one already.
func (r *Round) decide(v Verdict) bool {
	if r.verdict != Undecided {
		return false
	}
	r.verdict = v
	if r.Op.Releases() && v == Won {
		r.Lease.outcome.released = true
	}
	if r.endsWork {
		r.Lease.proof.long.unlocking = false
	}
	return true
}
