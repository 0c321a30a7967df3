package waiting

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

const (
	turnLocks = 8                     // A process takes this many locks in a row,
	turnTime  = 20 * time.Millisecond // or for this long. Then it goes to the back of the queues.

	// precision is how late a place may stay when more clocks become known: a new one costs a round.
	precision = 5 * time.Millisecond
)

// arrival is when a call began to wait.
type arrival struct {
	local  clock.Mono // by our monotonic clock, without its corrections
	micros int64      // by the nodes' clocks; 0: unknown
	clocks int        // how many of them were known
}

// arrivalAt returns the arrival at a recent reading of our clock.
func (ls *Lines) arrivalAt(mono clock.Mono) arrival {
	micros, clocks := ls.Nodes.Micros(mono)
	return arrival{mono.Add(-ls.Clock.Missed()), micros, clocks}
}

// correct converts an arrival to the nodes' time anew, and returns whether that changed it. If our clock and theirs have moved apart, we
// cannot tell whether that was before the arrival or after it. So the later of both times counts, unless it lies in the future.
func (ls *Lines) correct(a *arrival, now clock.Mono) bool {
	mono := a.local.Add(ls.Clock.Missed())
	anew, waited := ls.arrivalAt(mono), now.Sub(mono)
	noise := ls.patience + waited/1000 // of the readings, and drift
	ahead := a.micros - anew.micros
	refined := anew.clocks > a.clocks && ahead > precision.Microseconds()
	stepped := -ahead > noise.Microseconds() || ahead > (waited+noise).Microseconds()
	if a.clocks = anew.clocks; anew.micros == 0 || !refined && !stepped {
		return false
	}
	*a = anew
	return true
}

// draw gives a call its place, or corrects it. Calls without WithFair share one, until their process has had its turn. ls.mu must be held.
func (ls *Lines) draw(c *Call, now clock.Mono) {
	l := c.line
	if c.place == protocol.NoPlace && !c.fair && l.known != protocol.NoPlace {
		if l.locks < turnLocks && (l.locks == 0 || now < l.since.Add(turnTime)) {
			c.place, c.came = l.known, l.came
		} else {
			c.came = ls.arrivalAt(now)
		}
	}
	if !ls.correct(&c.came, now) && c.place != protocol.NoPlace {
		return
	}
	micros := c.came.micros
	if micros == 0 {
		micros = max(0, ls.Clock.Wall().UnixMicro()) // a guess, until the nodes' time is known
	}
	c.place, l.came, l.locks = protocol.NewPlace(uint64(micros), l.id.name), c.came, 0
}

// standing returns how the call's next acquire treats the queues. ls.mu must be held.
func (ls *Lines) standing(c *Call) protocol.Standing {
	switch {
	case c.fair && ls.isSubscribing():
		return protocol.FairSubscribing
	case c.fair, c.line.insistsUntil > 0, c.line.barrier.isUp():
		return protocol.Fair
	case c.line.queued:
		return protocol.Queued
	}
	return protocol.Newcomer
}
