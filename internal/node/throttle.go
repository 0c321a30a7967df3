package node

import (
	"slices"
	"sync/atomic"
)

// Every acquire waits in the queue of every node, and its lock's validity counts from the first
// request that leaves. If a fast minority ran through a long queue by itself, it would use up the
// validity of locks that the other nodes have not even been asked for. So no node sends an acquire
// before a quorum has room for it:
//
//	       newest                                  next to leave
//	fast   [ held back ......... | free to leave ]
//	slow   [ backlog ........... | room in its window ..... ]      the K-th smallest backlog counts,
//	hung   [ backlog ................................ | ... ]      so a slow minority holds back nothing

// throttle applies that rule to the nodes of a group. Once they are added it is safe for concurrent
// use.
type throttle struct {
	need  int // K
	votes func(node int) bool
	nodes []*backlog
}

// backlog counts the acquires of one node that have no room in its window.
type backlog struct {
	size atomic.Int64
	wake wakeup
}

func (t *throttle) add(wake wakeup) *backlog {
	b := &backlog{wake: wake}
	t.nodes = append(t.nodes, b)
	return b
}

// publish sets a node's backlog. If that shrinks, it wakes the nodes, which may have waited for it.
func (t *throttle) publish(b *backlog, size int64) {
	if size != b.size.Load() && size < b.size.Swap(size) {
		for _, other := range t.nodes {
			other.wake.signal()
		}
	}
}

// heldBack returns how many of the newest acquires must stay in each queue for now. It asks the
// voters, so no mutex may be held.
func (t *throttle) heldBack() int {
	if !slices.ContainsFunc(t.nodes, func(b *backlog) bool { return b.size.Load() > 0 }) {
		return 0
	}
	sizes := make([]int64, 0, 8)
	for i, b := range t.nodes {
		if t.votes(i) {
			sizes = append(sizes, b.size.Load())
		}
	}
	if len(sizes) < t.need {
		return 0
	}
	slices.Sort(sizes)
	return int(sizes[t.need-1])
}
