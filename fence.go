package redlock

import (
	"cmp"
	"slices"

	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/protocol"
)

// raiseFence starts the second half of an acquire whose nodes answered different fences. The lock gets the lowest fence that K of them can
// carry, and nodes that answered less are raised to it. Both halves share one node timeout. It returns nil if there is nothing to raise.
func (q *quorum) raiseFence(a *acquisition, acquire *round) *round {
	a.mu.Lock()
	if acquire.verdict != won {
		a.mu.Unlock()
		return nil
	}
	a.setFence(a.lowestFence(acquire.need))
	if a.carriers() >= acquire.need || a.handsOver { // nobody writes with the fence of a lock that has no handle
		a.mu.Unlock()
		return nil
	}
	r := q.newRound(protocol.Renew, a, a.ttl, acquire.need)
	r.raising, r.done = true, make(chan struct{})
	if a.from != "" {
		r.Op = protocol.Prolong
	}
	to := make([]bool, len(a.grants))
	for i, s := range a.grants {
		switch {
		case s.holds && s.fence == a.fence:
			r.votes[i] = ballot{protocol.Answer{Kind: protocol.Granted}, true}
			r.granted++
		case s.holds && a.mayCarry(i), s.unanswered > 0:
			to[i] = true // behind its acquire, where that has not been answered
		case s.holds:
			r.votes[i] = ballot{protocol.Failed(reasonMore), true}
			r.unknown++
		case acquire.votes[i].Kind == protocol.Denied:
			r.votes[i] = acquire.votes[i]
			r.denied++
		default:
			r.votes[i] = ballot{protocol.Failed(cmp.Or(acquire.votes[i].Why, error(reasonPending))), true}
			r.unknown++
		}
	}
	a.mu.Unlock()
	q.counters.raised.Add(1)
	r.ask(func(i int) bool { return to[i] })
	return r
}

// setFence sets the proposal, and later the fence. a.mu must be held once other goroutines know the acquisition.
func (a *acquisition) setFence(f uint64) {
	if a.fence != f || a.fenceText == "" {
		a.fence, a.fenceText = f, fence.Text(f)
	}
}

// lowestFence returns the smallest fence that need of the nodes can carry: none of them answered more. At least need nodes must have
// granted. a.mu must be held.
func (a *acquisition) lowestFence(need int) uint64 {
	var buf [16]uint64
	answers := buf[:0]
	for _, s := range a.grants {
		if s.holds && s.fence > 0 {
			answers = append(answers, s.fence)
		}
	}
	slices.Sort(answers)
	return answers[need-1]
}

// mayCarry returns whether node i carries the fence once its counters are raised to it. Its own grant must not have answered more. And no
// copy of the request may still be applied there: it could set the keys again after another client had them. a.mu must be held.
func (a *acquisition) mayCarry(i int) bool {
	s := a.grants[i]
	return s.fence > 0 && s.fence <= a.fence && !s.inDoubt
}

// carriers counts the nodes that answered the fence itself. a.mu must be held.
func (a *acquisition) carriers() int {
	c := 0
	for _, s := range a.grants {
		if s.holds && s.fence == a.fence {
			c++
		}
	}
	return c
}
