package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

const (
	inspectVoting = 10 * time.Second     // between inspections of a node that votes
	inspectOthers = time.Second          // of one that does not: another client may give it its vote
	pauseBetween  = 2 * time.Millisecond // at least, between two inspections or two writes of the marker
)

// schedule says when a node's server is inspected.
type schedule struct {
	last clock.Mono // when the last inspection began
	due  clock.Mono
}

// begin notes that an inspection begins.
func (s *schedule) begin(now clock.Mono) { s.last = now }

// inspectAt sets the next inspection, which may postpone it.
func (s *schedule) inspectAt(at clock.Mono) { s.due = at }

// inspectBy brings the next inspection forward, if it is later than at.
func (s *schedule) inspectBy(at clock.Mono) { s.due = min(s.due, at) }

// inspectSoon asks for an inspection as early as next allows.
func (s *schedule) inspectSoon() { s.due = 0 }

// next returns when to inspect a server that has this fault, or none. There is always a pause, so nothing can make us ask without end.
func (s *schedule) next(r *rules, fault error) clock.Mono {
	switch {
	case fault == nil:
		return max(s.due, s.last.Add(pauseBetween))
	case r.IsOutage(fault):
		return max(s.due, s.last.Add(OutagePause))
	}
	return max(s.due, s.last.Add(inspectOthers/4))
}
