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
	a.fence = a.lowestFence(acquire.tally.need)
	if acquire.Proposed == 0 { // the nodes' clocks were not known yet, and their counters may be far behind them
		a.fence = max(a.fence, acquire.grantTime())
	}
	if a.carriers() >= acquire.tally.need || a.kind == inTransit { // nobody writes with the fence of a lock that has no handle
		a.mu.Unlock()
		return nil
	}
	kind := raising
	if acquire.kind == adopting {
		kind = raisingAdopted
	}
	r := q.newRound(kind, a, a.ttl)
	r.done = make(chan struct{})
	to := make([]bool, len(a.grants))
	for i, s := range a.grants {
		switch {
		case s.holds() && a.bid.fences[i] == a.fence:
			r.cast(i, protocol.Answer{Kind: protocol.Granted})
		case s.holds() && a.mayCarry(i), s.unanswered > 0:
			to[i] = true // behind its acquire, where that has not been answered
		case s.holds():
			r.cast(i, protocol.Failed(reasonMore))
		case acquire.votes[i].Kind == protocol.Denied:
			r.cast(i, acquire.votes[i].Answer)
		default:
			r.cast(i, protocol.Failed(cmp.Or(acquire.votes[i].Why, error(reasonPending))))
		}
	}
	a.mu.Unlock()
	q.counters.raised.Add(1)
	r.ask(func(i int) bool { return to[i] })
	if len(r.requests) == 0 {
		r.abandon() // nobody can be raised
	}
	return r
}

// mayFenceAnew returns whether a raise has failed only because its fence was chosen by the first answers. One of those nodes has failed
// since, and the later ones cannot take its place: they answered a higher fence, or were not asked yet. a.mu must be held.
func (r *round) mayFenceAnew() bool {
	able := 0
	for _, b := range r.votes {
		if !b.cast || b.Kind == protocol.Granted || b.Why == reasonMore || b.Why == reasonPending {
			able++
		}
	}
	return r.verdict != won && able >= r.tally.need
}

// grantTime returns the median time of the grants of an acquire that was won, in microseconds since 1970; 0 if that cannot be a fence.
func (r *round) grantTime() uint64 {
	var times []uint64
	for _, b := range r.votes {
		if b.cast && b.Kind == protocol.Granted {
			times = append(times, uint64(b.Micros))
		}
	}
	slices.Sort(times)
	if median := times[(len(times)-1)/2]; median <= fence.Max {
		return median
	}
	return 0
}

// lowestFence returns the smallest fence that need of the nodes can carry: none of them answered more. At least need nodes must have
// granted.
func (a *acquisition) lowestFence(need int) uint64 {
	var buf [16]uint64
	answers := buf[:0]
	for i, f := range a.bid.fences {
		if a.grants[i].holds() && f > 0 {
			answers = append(answers, f)
		}
	}
	slices.Sort(answers)
	return answers[need-1]
}

// mayCarry returns whether node i carries the fence once its counters are raised to it. Its own grant must not have answered more. And no
// copy of the request may still be applied there: it could set the keys again after another client had them.
func (a *acquisition) mayCarry(i int) bool {
	f := a.bid.fences[i]
	return f > 0 && f <= a.fence && !a.grants[i].inDoubt
}

// carriers counts the nodes that answered the fence itself.
func (a *acquisition) carriers() int {
	c := 0
	for i, f := range a.bid.fences {
		if a.grants[i].holds() && f == a.fence {
			c++
		}
	}
	return c
}
