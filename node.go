package redlock

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// grant is what one node last said about an acquisition.
type grant struct {
	confirmedAt clock.Instant // read before the request left that confirmed the keys, or set them again; zero: none did
	holds       bool          // it holds our keys, for a TTL from confirmedAt
	confirms    bool          // its confirmation counts for the deadline: it did not forget the key in between
	mayHold     bool          // a request that may create the keys was sent, and no later answer rules out that they are there
	everHeld    bool          // it held our keys at some time
	inDoubt     bool          // such a request was never answered, and may still be applied
	unanswered  int           // such requests that are under way

	fence uint64 // its answer to the acquire; 0 before
}

// noteSent notes that a request that may create the keys is leaving for node i. a.mu must be held.
func (a *acquisition) noteSent(i int) {
	a.grants[i].mayHold = true
	a.grants[i].unanswered++
}

// note stores node i's answer to an acquire or a renewal. A grant holds for at least one TTL from start. inDoubt says that a copy of the
// request may still be applied. a.mu must be held.
func (a *acquisition) note(i int, v protocol.Answer, start clock.Instant, inDoubt bool) {
	s := &a.grants[i]
	s.inDoubt = s.inDoubt || inDoubt
	switch v.Kind {
	case protocol.Granted:
		if s.mayHold, s.everHeld = true, true; !s.holds || s.confirmedAt.Mono <= start.Mono {
			s.confirmedAt, s.holds, s.confirms = start, true, true
		}
		if a.phase == asking {
			s.fence = max(s.fence, v.Fence)
		}
	case protocol.Refilled:
		s.confirmedAt, s.holds, s.confirms, s.mayHold, s.everHeld = start, true, false, true, true
	case protocol.Denied: // one key is another's; others that it took before may still be ours
		a.queued = true
		s.holds, s.confirms, s.mayHold = false, false, s.inDoubt || s.unanswered > 0 || s.everHeld && len(a.keys) > 1
	// TooLate changes nothing: what the node holds from before counts until it expires.
	case protocol.NoVote: // what it was given before is still there
		s.holds, s.confirms, s.mayHold = false, false, s.inDoubt || s.unanswered > 0 || s.everHeld
	case protocol.NoVoteOurs: // it may have forgotten another client's lock, so this counts for nothing
		s.holds, s.confirms, s.mayHold, s.everHeld = false, false, true, true
	}
}

// holding counts the voting nodes that hold our keys at now. a.mu must be held.
func (a *acquisition) holding(now clock.Instant, votes func(i int) bool) int {
	g := 0
	for i, s := range a.grants {
		if s.holds && clock.Elapsed(s.confirmedAt, now) < a.ttl && votes(i) {
			g++
		}
	}
	return g
}

// margin returns how many of the g nodes that hold a lock may forget it, unnoticed, before another client could get need grants from n
// nodes.
func margin(g, need, n int) int {
	return max(0, g+need-n-1)
}
