package redlock

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// beginWith has the nodes look first at the key for which an unfair MultiLock waits. A node queues a call for the first key in its way. If
// that were a key which a rival has only for a failing round, it would be offered to the MultiLock, which cannot use it, and the rival's
// next round would fail for that offer: a livelock. The order of the stripes does not matter, as all get one fence.
func (r *round) beginWith(key int) {
	if key > 0 && !r.acq.fair {
		r.firstKey, r.Keys = key, slices.Concat(r.Keys[key:], r.Keys[:key])
	}
}

// obstacle returns the index of the key for which a failed acquire waits. Nodes may name different ones. An unfair call keeps to its first
// key while most denials name that. If half of them do, the oldest lock decides: a younger one may be a rival's grant in a failing round.
func obstacle(votes []ballot, firstKey int, fair bool) int {
	var last, lead int // lead: denials that name the first key, less the others
	oldest, since := firstKey, time.Time{}
	for _, b := range votes {
		if !b.cast || b.Kind != protocol.Denied {
			continue
		}
		last = max(last, b.Key) // a renewal does not name its key
		if b.Key == firstKey {
			lead++
		} else {
			lead--
		}
		if owner, ok := token.Read(b.Owner); ok && (since.IsZero() || owner.Since.Before(since)) {
			oldest, since = b.Key, owner.Since
		}
	}
	switch {
	case fair || lead < 0:
		return last
	case lead == 0:
		return oldest
	}
	return firstKey
}
