package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

const (
	longInterval  = 10 * time.Second     // between inspections of a node that votes
	shortInterval = time.Second          // of one that does not: another client may give it its vote
	minPause      = 2 * time.Millisecond // at least, between two inspections or two writes of the marker
)

// schedule says when a node's server is inspected.
type inspectionSchedule struct {
	last clock.Mono // when the last inspection began
	due  clock.Mono
}

// begin notes that an inspection begins.
func (s *inspectionSchedule) begin(now clock.Mono) { s.last = now }

// inspectAt sets the next inspection, which may postpone it.
func (s *inspectionSchedule) inspectAt(at clock.Mono) { s.due = at }

// inspectBy brings the next inspection forward, if it is later than at.
func (s *inspectionSchedule) inspectBy(at clock.Mono) { s.due = min(s.due, at) }

// inspectSoon asks for an inspection as early as next allows.
func (s *inspectionSchedule) inspectSoon() { s.due = 0 }

// next returns when to inspect a server that has this fault, or none. There is always a pause, so nothing can make us ask without end.
func (s *inspectionSchedule) next(cfg *config, fault error) clock.Mono {
	switch {
	case fault == nil:
		return max(s.due, s.last.Add(minPause))
	case cfg.IsOutage(fault):
		return max(s.due, s.last.Add(OutagePause))
	}
	return max(s.due, s.last.Add(shortInterval/4))
}
