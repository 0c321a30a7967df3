package voters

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
type runHistory struct {
	runs      []pastRun  // the latest last
	inspected clock.Mono // the last call of Watch
	counted   pastRun    // the last call of Count
}

type pastRun struct {
	run      protocol.Run
	seen     clock.Mono // last
	replaced bool
}

// Serve notes that a run serves the node now. It returns true, once, if the run had been replaced: then it must wait again.
func (h *runHistory) noteServing(run protocol.Run, now clock.Mono) (returned bool) {
	if i := h.find(run); i >= 0 {
		returned = h.runs[i].replaced
		h.runs = slices.Delete(h.runs, i, i+1)
	}
	h.runs = append(h.runs[max(0, len(h.runs)-maxRuns+1):], pastRun{run: run, seen: now})
	return returned
}

// Replace notes that a successor has taken the place of all other runs that have not served the node after the given time.
func (h *runHistory) markReplaced(successor protocol.Run, unseenAfter clock.Mono) {
	for i, r := range h.runs {
		if r.run != successor && r.seen <= unseenAfter {
			h.runs[i].replaced = true
		}
	}
}

// Count notes that a run's grants count now.
func (h *runHistory) noteCounted(run protocol.Run, now clock.Mono) {
	h.counted = pastRun{run: run, seen: now}
}

// Overlaps returns whether a run that does not serve the node yet follows one whose grants have counted after the given time.
func (h *runHistory) followsCountedRun(run protocol.Run, after clock.Mono) bool {
	return h.counted.run != "" && h.counted.run != run && h.counted.seen > after && (len(h.runs) == 0 || h.find(run) != len(h.runs)-1)
}

// Watch notes that the node is inspected now. After a gap of more than limit it forgets all replacements: a master may have returned, and
// waited, in the meantime.
func (h *runHistory) noteInspection(now clock.Mono, limit time.Duration) {
	if now.Sub(h.inspected) > limit {
		h.runs = slices.DeleteFunc(h.runs, func(r pastRun) bool { return r.replaced })
	}
	h.inspected = now
}

// Cede is for a run that shows under another node's name. It returns false if the run is still this node's; otherwise it forgets the run.
func (h *runHistory) release(run protocol.Run) bool {
	h.runs = slices.DeleteFunc(h.runs, func(r pastRun) bool { return r.run == run && r.replaced })
	return h.find(run) < 0
}

func (h *runHistory) find(run protocol.Run) int {
	return slices.IndexFunc(h.runs, func(r pastRun) bool { return r.run == run })
}
