package lease

import (
	"cmp"
	"slices"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Each node answers an acquire with a number from its own counter, and the numbers may differ.
// Simply taking the highest is unsafe: if only one node knows it, the next owner's quorum could
// miss that node and get a lower fencing token.
//
// So K nodes must know the token. A node "carries" a token if it has the lock's keys, has answered
// no higher token, and its counter has reached the token. Once K nodes carry the token, every later
// owner needs a grant from one of them, and gets a higher token. integration/model/fence.go has the
// proof.

const reasonHigherFence = reason.Text("it has already issued a higher fencing token than this lock's")

// SettleFence chooses the fencing token once an acquire is decided: the lowest that K granting
// nodes can all have in their counters, so that every later owner gets a higher one. It returns a
// round that raises the lower counters, or nil if none is needed or the acquire has failed.
func (r *Round) SettleFence() *Round {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.verdict != Won {
		return nil
	}
	a.fence = a.bid.lowestFence(a.proof.grants, r.tally.need)
	if r.Proposed == 0 { // the nodes' time was unknown, and their counters may be far behind it
		a.fence = max(a.fence, r.votes.grantTime())
	}
	// Nobody writes between Handoff and Adopt, so no counter has to reach that fencing token.
	if a.bid.carriers(a.proof.grants, a.fence) >= r.tally.need || a.Mode == InTransit {
		return nil
	}
	return newRaise(r)
}

// newRaise makes the round that raises the nodes' counters to the lock's fencing token. It asks the
// nodes that granted a lower token, or whose acquire is still in flight. The other nodes count as
// grants if they granted exactly this token, and otherwise as denials or failures.
func newRaise(acquire *Round) *Round {
	a, kind := acquire.Acquisition, raising
	if acquire.kind == adopting {
		kind = raisingAdopted
	}
	r := newRound(kind, a, a.proof.TTL)
	for i, g := range a.proof.grants {
		switch {
		case g.holds() && a.bid.fences[i] == a.fence:
			r.cast(i, protocol.Answer{Kind: protocol.Granted})
		case g.holds() && g.mayCarry(a.bid.fences[i], a.fence), g.unanswered > 0:
			continue // ask the node; the request follows any unanswered acquire
		case g.holds():
			r.cast(i, protocol.Failed(reasonHigherFence))
		case acquire.votes[i].Kind == protocol.Denied:
			r.cast(i, acquire.votes[i].Refusal())
		default:
			r.cast(i, protocol.Failed(cmp.Or(acquire.votes[i].Refusal().Why, error(ReasonPending))))
		}
		r.skip(i)
	}
	if r.outstanding == 0 { // nobody can be raised
		r.decide(r.tally.abandoned())
	}
	return r
}

// lowestFence returns the smallest fencing token on which need nodes can agree. Counters can be
// raised but never lowered, so this is the need-th lowest answer. At least need nodes must have
// granted.
func (b *bid) lowestFence(grants []grant, need int) uint64 {
	var buf [16]uint64
	answers := buf[:0]
	for i, f := range b.fences {
		if grants[i].holds() && f > 0 {
			answers = append(answers, f)
		}
	}
	slices.Sort(answers)
	return answers[need-1]
}

// carriers counts the nodes that hold our keys and answered exactly the chosen fencing token, so
// that their counters need no raise.
func (b *bid) carriers(grants []grant, chosen uint64) (n int) {
	for i, f := range b.fences {
		if grants[i].holds() && f == chosen {
			n++
		}
	}
	return n
}

// mayCarry returns whether the node will count for the chosen fencing token once its counters are
// raised. The node must not have answered a higher token. Nor may a copy of the acquire still be
// applied there: the copy could set the keys again after another client had them.
func (g *grant) mayCarry(answered, chosen uint64) bool {
	return answered > 0 && answered <= chosen && !g.inDoubt
}

// grantTime returns the median server time of the grants, in microseconds since 1970, as a lower
// bound for the fencing token; 0 if it exceeds fence.Max. There must be a grant.
func (votes ballots) grantTime() uint64 {
	var times []uint64
	for _, b := range votes {
		if b.Cast && b.Kind == protocol.Granted {
			times = append(times, uint64(b.micros))
		}
	}
	slices.Sort(times)
	if median := times[(len(times)-1)/2]; median <= fence.Max {
		return median
	}
	return 0
}

// ableToCarry counts, after a round from newRaise has failed, the nodes that could accept the
// fencing token of a new attempt, to tell whether a retry may win. The fastest grants chose this
// attempt's token. If one of those nodes then fails, slower nodes cannot replace it if they
// answered a higher token or were not asked yet.
func (votes ballots) ableToCarry() (n int) {
	for _, b := range votes {
		if why := b.Refusal().Why; !b.Cast || b.Kind == protocol.Granted || why == reasonHigherFence || why == ReasonPending {
			n++
		}
	}
	return n
}
