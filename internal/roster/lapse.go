package roster

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Lapse is a time in which a pool has counted a server that may have been evicted more than a term before.
//
//	a majority is read        evicted, unseen               the pool reads that
//	        |<-------------- term ------------>|<----- lapse ----->|
//
// Its answers made no quorum then, for that takes a witness, whose roster is read first. But they must not add to later answers. So a lack
// of witnesses costs nothing unless it has hidden an eviction, or the node's name leads to another run before the pool can tell.
type Lapse struct {
	Node  int
	From  clock.Instant
	Until clock.Mono

	Successor protocol.ServerID // to which the node's name has moved, if it has. The lapse is not about its votes
}

// Covers returns whether the lapse voids a server's answer to a request that left at this time. UnknownServer is never spared.
func (l Lapse) Covers(server protocol.ServerID, sent clock.Instant) bool {
	if server == l.Successor && server != protocol.UnknownServer {
		return false
	}
	return clock.Elapsed(l.From, sent) > 0 && sent.Mono <= l.Until
}

// Lapses returns those that may still concern a lock. The result is read-only. A nil table has none.
func (t *SeatTable) Lapses() []Lapse {
	if t != nil {
		if all := t.lapses.Load(); all != nil {
			return *all
		}
	}
	return nil
}

// renewLeaseLocked takes all readings as witnesses for the servers that none of them evicts. t.mu must be held.
func (t *SeatTable) renewTermLocked() {
	asked := make([]clock.Instant, 0, len(t.nodes))
	for i := range t.nodes {
		if n := &t.nodes[i]; n.Run != 0 {
			asked = append(asked, n.Asked)
		}
	}
	t.term.Renew(asked, t.majority)
}

// noteLapseLocked notes a lapse of node i, if the lease has ended before now. t.mu must be held.
func (t *SeatTable) noteLapseLocked(i int, successor protocol.ServerID, now clock.Instant) {
	if t.term.Left(t.termLength, now) > 0 {
		return
	}
	all := slices.DeleteFunc(slices.Clone(t.Lapses()), func(l Lapse) bool { return now.Mono.Sub(l.Until) > t.guard })
	all = append(all, Lapse{i, t.term.end(t.termLength), now.Mono, successor})
	t.lapses.Store(&all)
}
