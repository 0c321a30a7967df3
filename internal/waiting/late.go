package waiting

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Under overload the earliest call is always about to run out of time, so in strict order no work
// would finish before its caller's deadline. A call in the last quarter of its time is therefore
// late, and lets later calls go first. It still gets its turn if no other call waits: its deadline
// may limit only the wait, and nobody may wait for what is free.

// A call is late for the last 1/lateShare of its time, and for longestLate at most.
const (
	lateShare   = 4
	longestLate = 5 * time.Second
)

// Rank orders the waiting calls of a process. The zero Rank is never late.
type Rank struct {
	Since    clock.Mono // when the call began
	Deadline clock.Mono // when its ctx ends; 0 if it has none, or the call must keep its position
	late     bool       // TurnsLate has returned true
}

// lateAt returns when TurnsLate will return true; clock.Never if it will not.
func (r *Rank) lateAt() clock.Mono {
	if r.Deadline == 0 || r.late {
		return clock.Never
	}
	return r.Deadline.Add(-min(r.Deadline.Sub(r.Since)/lateShare, longestLate))
}

// isLate returns whether the call is late, even if TurnsLate has not found that yet.
func (r *Rank) isLate(now clock.Mono) bool { return r.late || now >= r.lateAt() }

// TurnsLate returns true once, when it finds the call late. Only then does the call's rank fall, so
// a list stays sorted if its owner moves each call for which TurnsLate returns true.
func (r *Rank) TurnsLate(now clock.Mono) bool {
	turns := now >= r.lateAt()
	r.late = r.late || turns
	return turns
}

// GoesBefore returns whether a call is served before another. Calls that are not late come first,
// by arrival. Among late calls, the one with the most time left has the best chance to finish.
func (r *Rank) GoesBefore(other *Rank) bool {
	switch {
	case r.late != other.late:
		return other.late
	case r.late:
		return cmp.Or(cmp.Compare(other.Deadline, r.Deadline), cmp.Compare(r.Since, other.Since)) < 0
	}
	return r.Since < other.Since
}

// insert puts a call behind the first one, and behind all that are served before it. Calls that are
// not late keep the order in which they have entered.
func (l *line) insert(c *Call) {
	at := sort.Search(len(l.calls), func(i int) bool {
		return i > 0 && l.calls[i].rank.late && c.rank.GoesBefore(&l.calls[i].rank)
	})
	l.calls = slices.Insert(l.calls, at, c)
}

// passLateCalls moves late calls from the front of the line to its back, and returns whether the
// line has a new first call. That call takes over the line's place in the nodes' queues.
func (l *line) passLateCalls(now clock.Mono) (changed bool) {
	for len(l.calls) > 1 && !l.calls[0].asking {
		first, next := l.calls[0], l.calls[1]
		first.rank.TurnsLate(now)
		if !first.rank.late || !next.awaitsTurn || !next.rank.GoesBefore(&first.rank) {
			break
		}
		if first.place != protocol.NoPlace && !next.fair {
			next.place, next.arrival = first.place, first.arrival
		}
		first.place, changed = protocol.NoPlace, true
		l.calls = slices.Delete(l.calls, 0, 1)
		l.insert(first)
	}
	return changed
}

// moveBackIfLate is passLateCalls for a call for several keys. Such a call is alone in its line,
// and only the nodes' queues order it, so it takes a new place at their back. It keeps its place
// while it has a barrier, which it has waited for. moveBackIfLate returns when to call it again.
func (l *line) moveBackIfLate(c *Call, now clock.Mono) clock.Mono {
	if len(l.keys) == 1 || l.barrier != nil {
		return clock.Never
	}
	if c.rank.TurnsLate(now) {
		c.arrival = l.lines.arrivalAt(now)
		l.newPlace(c)
	}
	return c.rank.lateAt()
}
