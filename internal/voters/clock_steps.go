package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
)

// These steps of a Voter give readings of its server's clock to the node's clockTracker, and act on
// what that finds. They are part of rule 5 (docs/safety.md): a clock that jumps may expire keys
// early. clock_tracker.go has the argument.

// clockTries is how often a node's clock is read in one step while a cross-check has no final
// answer from it.
const clockTries = 3

// CompareClock compares a reading of the server's clock with earlier ones. If it returns false, the
// votes that came with the reading do not count: that clock or ours is wrong.
func (v *Voter) CompareClock(s ClockSample) bool {
	found := v.tracker.compare(s)
	switch found {
	case clockJumped:
		// From now on requests get no vote there, and the answers to those in flight are discarded.
		v.wantedMarker = protocol.Unmatched
	case clockSetBack:
		// The node keeps its vote. But our clock may have gone ahead instead, so a restart delay
		// that it is measuring has to begin anew.
		v.delays.restartRunning(v.marker.stage(), v.Seat().Stage)
		v.schedule.inspectSoon()
	}
	return found.counts()
}

// readClock reads a server's time. The sample is empty if the server refuses. ok is false if the
// connection broke.
func readClock(c Conn, cfg *config) (_ ClockSample, ok bool) {
	now, asked := redis.NewTimeCmd(context.Background(), "time"), cfg.Now()
	if ok = c.Exchange(now); !ok || now.Err() != nil {
		return ClockSample{}, ok
	}
	return ClockSample{Micros: now.Val().UnixMicro(), Asked: asked, Heard: cfg.Now()}, true
}
