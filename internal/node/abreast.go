package node

import "slices"

// Every acquire waits in the queue of every node, and its lock's validity counts from the first request that leaves. If a fast minority ran
// through a long queue by itself, it would use up the validity of locks that the other nodes have not even been asked for. So no node sends
// an acquire before a quorum has room for it:
//
//	       newest                                  next to leave
//	fast   [ held back ......... | free to leave ]
//	slow   [ backlog ........... | room in its window ..... ]      the K-th smallest backlog counts,
//	hung   [ backlog ................................ | ... ]      so a slow minority holds back nothing

// KeepAbreast makes the nodes of a pool send long queues of acquires at the pace of its quorum. Call it before Run.
func KeepAbreast(nodes []*Node) {
	for _, n := range nodes {
		n.abreast, n.seating, n.arrears = nodes, nodes[0].seating, nodes[0].arrears
	}
}

// heldBack returns how many of the newest acquires must stay in the queue for now. n.mu must not be held.
func (n *Node) heldBack() int {
	if !slices.ContainsFunc(n.abreast, func(other *Node) bool { return other.backlog.Load() > 0 }) {
		return 0
	}
	backlogs := make([]int64, 0, 8)
	for _, other := range n.abreast {
		if n.voters.Votes(other.index) {
			backlogs = append(backlogs, other.backlog.Load())
		}
	}
	if len(backlogs) < n.voters.Need {
		return 0
	}
	slices.Sort(backlogs)
	return int(backlogs[n.voters.Need-1])
}

// setRoomLocked notes how much more work the window takes. Acquires get what the other lanes leave of it. n.mu must be held.
func (n *Node) setRoomLocked(room int) {
	n.room = room
	n.noteBacklogLocked()
}

// noteBacklogLocked publishes how many acquires have no room in the window, if each has one key. If they are fewer than before, it wakes the
// nodes that may have waited for that. n.mu must be held.
func (n *Node) noteBacklogLocked() {
	backlog := int64(max(0, min(n.queues[acquiring].len(), n.queues.len()-n.room)))
	if backlog != n.backlog.Load() && backlog < n.backlog.Swap(backlog) {
		for _, other := range n.abreast {
			other.Wake()
		}
	}
}
