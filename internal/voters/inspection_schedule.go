package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// An inspection reads a server's INFO and its marker. Requests notice a lost marker by themselves,
// so a node that votes needs few inspections. One without a vote needs more, to see when the cause
// is gone.

const (
	longInterval = 10 * time.Second // between inspections of a node that votes
	// shortInterval is the time between inspections of a node that does not vote: another client
	// may give it its vote.
	shortInterval = time.Second
	// minPause is the least time between two inspections or two attempts to write the marker.
	minPause = 2 * time.Millisecond
)

// inspectionSchedule says when a node's server is inspected.
type inspectionSchedule struct {
	last clock.Mono // when the last inspection began
	due  clock.Mono // when the next one is wanted
}

// begin notes that an inspection begins.
func (s *inspectionSchedule) begin(now clock.Mono) { s.last = now }

// inspectAt sets the time of the next inspection, which may postpone it.
func (s *inspectionSchedule) inspectAt(at clock.Mono) { s.due = at }

// inspectBy brings the next inspection forward, if it is later than at.
func (s *inspectionSchedule) inspectBy(at clock.Mono) { s.due = min(s.due, at) }

// inspectSoon asks for an inspection as early as next allows.
func (s *inspectionSchedule) inspectSoon() { s.due = 0 }

// next returns when to inspect a server that has this fault, or none. There is always a pause after
// the last inspection, so that no reply can make us ask without end. It is longer for a server with
// a fault, unless a pool without a guard expects that to pass at any moment.
func (s *inspectionSchedule) next(cfg *config, fault error) clock.Mono {
	switch {
	case fault == nil:
		return max(s.due, s.last.Add(minPause))
	case cfg.IsOutage(fault):
		return max(s.due, s.last.Add(OutagePause))
	}
	return max(s.due, s.last.Add(shortInterval/4))
}
