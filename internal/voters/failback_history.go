package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// This file is the memory behind failback.go. A run is the life of a server between two restarts or
// promotions. A master that was replaced and returns in the same run still has its vote, and
// witnesses name it again, but it lacks the locks of its successor. To notice that, a pool has to
// remember which runs a node's name has led to.

// maxRuns is how many runs a runHistory remembers.
const maxRuns = 8

// runHistory remembers the runs that have served one node, and which of them were replaced. The
// zero value knows no run.
type runHistory struct {
	runs      []pastRun  // the most recently seen one is the last
	inspected clock.Mono // the time of the last noteInspection
	counted   pastRun    // the run and the time of the last noteCounted
}

// pastRun is a run that has served a node.
type pastRun struct {
	run      protocol.Run
	seen     clock.Mono // when it last did
	replaced bool       // a successor has taken over since
}

// noteServing notes that a run serves the node now. It returns true, once, if the run had been
// replaced: then it needs a new restart delay.
func (h *runHistory) noteServing(run protocol.Run, now clock.Mono) (returned bool) {
	if i := h.find(run); i >= 0 {
		returned = h.runs[i].replaced
		h.runs = slices.Delete(h.runs, i, i+1)
	}
	// The oldest run is forgotten if need be.
	h.runs = append(h.runs[max(0, len(h.runs)-maxRuns+1):], pastRun{run: run, seen: now})
	return returned
}

// markReplaced notes that a successor has taken the place of all other runs that have not served
// the node after the given time.
func (h *runHistory) markReplaced(successor protocol.Run, unseenAfter clock.Mono) {
	for i, r := range h.runs {
		if r.run != successor && r.seen <= unseenAfter {
			h.runs[i].replaced = true
		}
	}
}

// noteCounted notes that a run's grants count now.
func (h *runHistory) noteCounted(run protocol.Run, now clock.Mono) {
	h.counted = pastRun{run: run, seen: now}
}

// followsCountedRun returns whether the node is just changing to this run, while the grants of
// another run have counted after the given time. The new one then lacks locks that may still be
// held. Call it before noteServing.
func (h *runHistory) followsCountedRun(run protocol.Run, after clock.Mono) bool {
	return h.counted.run != "" && h.counted.run != run && h.counted.seen > after && (len(h.runs) == 0 || h.find(run) != len(h.runs)-1)
}

// noteInspection notes that the node is inspected now. After a gap of more than limit it forgets
// all replaced runs: such a master may have returned, and sat out its restart delay, in the
// meantime.
func (h *runHistory) noteInspection(now clock.Mono, limit time.Duration) {
	if now.Sub(h.inspected) > limit {
		h.runs = slices.DeleteFunc(h.runs, func(r pastRun) bool { return r.replaced })
	}
	h.inspected = now
}

// release is for a run that shows under another node's name. It returns false if the run is still
// this node's, because nothing has replaced it here. Otherwise it forgets the run, so that the
// other node may have it.
func (h *runHistory) release(run protocol.Run) bool {
	h.runs = slices.DeleteFunc(h.runs, func(r pastRun) bool { return r.run == run && r.replaced })
	return h.find(run) < 0
}

// find returns the index of a run in runs, or -1.
func (h *runHistory) find(run protocol.Run) int {
	return slices.IndexFunc(h.runs, func(r pastRun) bool { return r.run == run })
}
