package roster

import (
	"slices"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// This is part of rule 6 (docs/safety.md): a server counts only for a term (F) after a majority's
// rosters have shown that it is not evicted.
//
// A pool does not stop counting a server whenever that term runs out, which it does whenever a
// majority is out of reach. The server's answers make no quorum on their own, for that takes a
// witness of the eviction, whose roster is read first. The danger is that they add to later
// answers: an evicted server grants a lock, a witness answers a moment later, and the two grants
// are a quorum. So a pool that learns of an eviction after the term has run out notes a Lapse, and
// package lease takes back the answers that it covers. A lack of witnesses thus costs nothing,
// unless it has hidden an eviction, or the node's name leads to another run before the pool can
// tell.

// Lapse is a time in which a pool has counted a server that may have been evicted more than a term
// before.
//
//	a majority is read        evicted, unseen               the pool reads that
//	        |<-------------- term ------------>|<----- lapse ----->|
type Lapse struct {
	Node  int           // the index of the node whose answers are void
	From  clock.Instant // the end of the term
	Until clock.Mono    // when the pool learnt of the eviction, or of the node's new run

	// Successor is the server to which the node's name has moved, if it has. The lapse spares its
	// answers.
	Successor protocol.ServerID
}

// Covers returns whether the lapse voids a server's answer to a request that left at this time.
// UnknownServer is never spared.
func (l Lapse) Covers(server protocol.ServerID, sent clock.Instant) bool {
	if server == l.Successor && server != protocol.UnknownServer {
		return false
	}
	return clock.Elapsed(l.From, sent) > 0 && sent.Mono <= l.Until
}

// Lapses returns those that may still concern a lock. It takes no mutex, and the caller must not
// change the result. A nil table has none.
func (t *SeatTable) Lapses() []Lapse {
	if t != nil {
		if all := t.lapses.Load(); all != nil {
			return *all
		}
	}
	return nil
}

// renewTermLocked begins a new term at the time since which a majority of the nodes has been read.
// Each reading is a witness for all servers that the latest records do not evict. t.mu must be
// held.
func (t *SeatTable) renewTermLocked() {
	asked := make([]clock.Instant, 0, len(t.nodes))
	for i := range t.nodes {
		if n := &t.nodes[i]; n.Run != 0 {
			asked = append(asked, n.Asked)
		}
	}
	t.term.Renew(asked, t.majority)
}

// noteLapseLocked is for a node i whose server is, or may be, evicted. It notes a lapse if the term
// has ended before now. It also drops the lapses that ended more than a guard ago, since no lock
// rests on answers that old. t.mu must be held.
func (t *SeatTable) noteLapseLocked(i int, successor protocol.ServerID, now clock.Instant) {
	if t.term.Left(t.termLength, now) > 0 {
		return
	}
	all := slices.DeleteFunc(slices.Clone(t.Lapses()), func(l Lapse) bool { return now.Mono.Sub(l.Until) > t.guard })
	all = append(all, Lapse{i, t.term.end(t.termLength), now.Mono, successor})
	t.lapses.Store(&all)
}
