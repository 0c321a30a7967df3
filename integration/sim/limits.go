package sim

import (
	"slices"
	"time"
)

// These limits keep the nemesis from faults that the library does not claim to survive.

// mayForget returns whether a node may lose its fence counters. A majority must keep theirs, unless
// clocks keep fences in order. A single node may lose them, because there is no other node to keep
// them.
func (x *nemesis) mayForget(n *node) bool {
	if x.w.plan.Nodes == 1 || x.w.clocksAgree() {
		return true
	}
	lacking := 0
	for _, other := range x.w.nodes {
		if other != n && other.lacks() {
			lacking++
		}
	}
	if lacking >= x.w.plan.Nodes-(x.w.plan.Nodes/2+1) {
		return false
	}
	n.forgot()
	return true
}

// restart ends a node's process and begins a new one, at once or after a while.
func (x *nemesis) restart(k keeps) bool {
	n := x.node()
	if n.isDown() || (k == nothing || k == snapshot) && !x.mayForget(n) {
		return false
	}
	x.again(n, k)
	return true
}

// bare returns whether a lock is on no more nodes than it needs. Then it is lost with the next node
// that forgets it. A node that got the lock by a refill counts only once the round of that refill
// is over: in that round it is a vote against the lock.
func (x *nemesis) bare(token string) bool {
	holding := 0
	for _, n := range x.w.nodes {
		if v := n.votes.said(token); v.until > x.w.now() && (v.answer > 0 || x.w.now()-v.first > 2*x.w.plan.NodeTimeout) {
			holding++
		}
	}
	return holding <= x.w.plan.Nodes/2+1
}

// blocked returns whether enough nodes beside n hold the token for n to forget it. Then nobody else
// can get a quorum, now or until the token would have run out on n. A node that was only just given
// the key back does not count, because the client does not know of that yet.
func (x *nemesis) blocked(n *node, key, token string) bool {
	// The lock ends earlier, by the drift allowance.
	holding, until := 0, n.votes.said(token).until-x.w.plan.TTL/100
	for _, other := range x.w.nodes {
		if other != n && other.has(key, token) && other.votes.said(token).until > max(until, x.w.now()) {
			holding++
		}
	}
	return holding > x.w.plan.spare()
}

// evict deletes one key, as an eviction or an operator does.
func (x *nemesis) evict(n *node) bool {
	for _, resource := range slices.Concat(shared, accounts) {
		key := keyOf(resource)
		owners := n.dependents(n.Tokens(key)...)
		if len(owners) == 0 || slices.ContainsFunc(owners, func(token string) bool {
			return !x.blocked(n, key, token) || x.w.plan.gentle() && x.bare(token)
		}) {
			continue
		}
		x.logf("%s forgets %s of %.6s", n.name, key, owners)
		n.delete(key)
		return true
	}
	return false
}

// wrong changes a node's clock at a moment in which the node may forget all its keys.
func (x *nemesis) wrong(do func(*node)) bool {
	n := x.node()
	for range 50 {
		if x.mayLose(n) {
			x.w.wrong.Store(true)
			x.w.check.look()
			do(n)
			return true
		}
		if !sleep(x.w.ctx, x.w.plan.Delay) {
			return false
		}
	}
	return false
}

func (x *nemesis) mayLose(n *node) bool {
	for _, e := range n.tokens() {
		if slices.ContainsFunc(n.dependents(e.token), func(token string) bool { return !x.blocked(n, e.key, token) }) {
			return false
		}
	}
	return true
}

// step returns by how much a clock is set: from a little more than can be seen to hours.
func (x *nemesis) step() time.Duration {
	ttl := x.w.plan.TTL
	return pick(x.rng, []time.Duration{between(x.rng, ttl/50, ttl), between(x.rng, ttl, 3*ttl), between(x.rng, 0, 5*time.Hour)})
}

func (x *nemesis) speed(rate float64) bool {
	return x.wrong(func(n *node) {
		x.logf("%s clock runs at %+.3f", n.name, rate)
		n.Speed(rate)
		x.w.during(x.spell(), func() { n.Speed(0) })
	})
}
