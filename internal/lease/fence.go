package lease

import (
	"cmp"
	"slices"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Each node answers an acquire with a number from its own counter, and the numbers may differ. To take the highest would not do: only one
// node might know it, and the next owner's quorum could miss that node and get a lower fencing token.
//
// So the token must be known to K nodes. A node carries a token if it has the lock's keys, has answered no higher token, and its counter
// has reached this one. Once K nodes do, every later owner needs a grant from one of them, and gets a higher token.
// integration/model/fence.go has the proof.

const reasonHigherFence = reason.Text("it has already issued a higher fencing token than this lock's")

// SettleFence chooses the fencing token after the verdict of an acquire: the lowest that K nodes can carry. It returns nil if they do
// already, or if the acquire has failed. Otherwise it returns a round that raises the nodes that answered less.
func (r *Round) SettleFence() *Round {
	a := r.Acquisition
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.verdict != Won {
		return nil
	}
	a.fence = a.bid.lowestFence(a.proof.grants, r.tally.need)
	if r.Proposed == 0 { // the nodes' clocks were not known yet, and their counters may be far behind them
		a.fence = max(a.fence, r.votes.grantTime())
	}
	if a.bid.carriers(a.proof.grants, a.fence) >= r.tally.need || a.Mode == InTransit { // nobody writes under a lock in transit
		return nil
	}
	return newRaise(r)
}

// newRaise makes the round that raises the counters of the nodes which have granted an acquire with a lower fence than the chosen one. The
// other nodes are not asked, and count as what the acquire has shown: as grants if they carry the fence already, and otherwise as failures.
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
			continue // it is asked, behind its acquire if that has not been answered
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

// lowestFence returns the smallest token that need of the nodes can carry. A node can be raised to a token but never lowered, so that is
// the need-th lowest answer. At least need nodes must have granted.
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

// carriers counts the nodes that answered the chosen token itself.
func (b *bid) carriers(grants []grant, chosen uint64) (n int) {
	for i, f := range b.fences {
		if grants[i].holds() && f == chosen {
			n++
		}
	}
	return n
}

// mayCarry returns whether the node carries the chosen token once its counters are raised. It must not have answered more. And no
// copy of the acquire may still be applied there: that could set the keys again after another client had them.
func (g *grant) mayCarry(answered, chosen uint64) bool {
	return answered > 0 && answered <= chosen && !g.inDoubt
}

// grantTime returns the median time of the grants, in microseconds since 1970; 0 if that cannot be a fencing token. There must be a grant.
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

// ableToCarry counts the nodes that could carry another token than that of a failed raise. The first answers have chosen that one. If one
// of those nodes fails, the later ones cannot take its place: they answered a higher token, or were not asked yet.
func (votes ballots) ableToCarry() (n int) {
	for _, b := range votes {
		if why := b.Refusal().Why; !b.Cast || b.Kind == protocol.Granted || why == reasonHigherFence || why == ReasonPending {
			n++
		}
	}
	return n
}
