package witness

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// maxRuns is how many runs a Succession remembers.
const maxRuns = 8

// Succession remembers the runs that have served one node, and which of them were replaced. A replaced master that returns still has its
// vote, and witnesses name it again, but it lacks the locks of its successor. All times are monotonic. The zero value knows no run.
type Succession struct {
	runs    []served   // the latest last
	watched clock.Mono // the last call of Watch
	counted served     // the last call of Count
}

type served struct {
	run      protocol.Run
	seen     clock.Mono // last
	replaced bool
}

// Serve notes that a run serves the node now. It returns true, once, if the run had been replaced: then it must wait again.
func (s *Succession) Serve(run protocol.Run, now clock.Mono) (returned bool) {
	if i := s.find(run); i >= 0 {
		returned = s.runs[i].replaced
		s.runs = slices.Delete(s.runs, i, i+1)
	}
	s.runs = append(s.runs[max(0, len(s.runs)-maxRuns+1):], served{run: run, seen: now})
	return returned
}

// Replace notes that a successor has taken the place of all other runs that have not served the node after the given time.
func (s *Succession) Replace(successor protocol.Run, unseenAfter clock.Mono) {
	for i, r := range s.runs {
		if r.run != successor && r.seen <= unseenAfter {
			s.runs[i].replaced = true
		}
	}
}

// Count notes that a run's grants count now.
func (s *Succession) Count(run protocol.Run, now clock.Mono) {
	s.counted = served{run: run, seen: now}
}

// Overlaps returns whether a run that does not serve the node yet follows one whose grants have counted after the given time.
func (s *Succession) Overlaps(run protocol.Run, after clock.Mono) bool {
	return s.counted.run != "" && s.counted.run != run && s.counted.seen > after && (len(s.runs) == 0 || s.find(run) != len(s.runs)-1)
}

// Watch notes that the node is inspected now. After a gap of more than limit it forgets all replacements: a master may have returned, and
// waited, in the meantime.
func (s *Succession) Watch(now clock.Mono, limit time.Duration) {
	if now.Sub(s.watched) > limit {
		s.runs = slices.DeleteFunc(s.runs, func(r served) bool { return r.replaced })
	}
	s.watched = now
}

// Cede is for a run that shows under another node's name. It returns false if the run is still this node's; otherwise it forgets the run.
func (s *Succession) Cede(run protocol.Run) bool {
	s.runs = slices.DeleteFunc(s.runs, func(r served) bool { return r.run == run && r.replaced })
	return s.find(run) < 0
}

func (s *Succession) find(run protocol.Run) int {
	return slices.IndexFunc(s.runs, func(r served) bool { return r.run == run })
}
