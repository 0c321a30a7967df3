package redlock

import (
	"slices"

	"github.com/redlock/redlock/internal/protocol"
)

// beginWith has the nodes look first at the key for which an unfair MultiLock waits. A node queues a call for the first key in its way. If
// that were a key which a rival has only for a failing round, it would be offered to the MultiLock, which cannot use it, and the rival's
// next round would fail for that offer: a livelock. The order of the stripes does not matter, as all get one fence.
func (r *round) beginWith(key int) {
	if key > 0 && !r.acq.fair {
		r.firstKey, r.Keys = key, slices.Concat(r.Keys[key:], r.Keys[:key])
	}
}

// obstacle returns the index of the key for which a failed acquire waits. Nodes may name different ones. A fair call waits for the last.
// An unfair one keeps to its first key while most denials name that. After a tie it changes: one of the two may be a rival's grant in a
// failing round, or left over on one node. Such a key is soon offered, and the round that follows changes back. One that is held is not.
func obstacle(votes []ballot, firstKey int, fair bool) int {
	var first, others, last int
	for _, b := range votes {
		switch {
		case !b.cast || b.Kind != protocol.Denied:
		case b.Key == firstKey && !fair:
			first++
		default:
			others, last = others+1, max(last, b.Key) // a renewal does not name its key
		}
	}
	if others == 0 || first > others {
		return firstKey
	}
	return last
}
