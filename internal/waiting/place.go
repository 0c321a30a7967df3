package waiting

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A place is a position in the nodes' queues: a time, and the name of the waiter. Each node serves
// the earliest place first.
//
// If each node ordered waiters as their requests arrived, the nodes would offer a key to different
// processes, and none would get K offers. So the client chooses the time, and sends the same one to
// all nodes. It takes it from the nodes' clocks, because a process whose own clock is behind would
// pass all others.
//
// A fair call has a place of its own, from the time of its arrival. The other calls of a line share
// one, so that the lock can pass among them without a wake-up (unlock.go).

// A shared place lasts for a streak of so many locks, or for so long after the first of them. Then
// the line goes to the back of the queues, so that no other process starves.
const (
	streakLocks = 8
	streakTime  = 20 * time.Millisecond
)

// streak is the locks that a line has got with its present place.
type streak struct {
	locks int
	since clock.Mono // when the first of them was won
}

// isOver returns whether the line has to let other processes go first.
func (s streak) isOver(now clock.Mono) bool {
	return s.locks >= streakLocks || s.locks > 0 && now >= s.since.Add(streakTime)
}

// givePlace gives the first call of the line its place, or corrects the one that it has. Nothing is
// sent: a place that differs from l.place makes a round due.
func (l *line) givePlace(c *Call, now clock.Mono) {
	ls := l.lines
	if c.place == protocol.NoPlace && !c.fair && l.place != protocol.NoPlace {
		// The call follows another call of the line.
		if l.streak.isOver(now) {
			c.arrival = ls.arrivalAt(now)
		} else {
			c.place, c.arrival = l.place, l.arrival
		}
	}
	if changed := ls.correct(&c.arrival, now); changed || c.place == protocol.NoPlace {
		l.newPlace(c)
	}
}

// newPlace makes the place of the line's first call from that call's arrival, and begins a streak.
func (l *line) newPlace(c *Call) {
	micros := c.arrival.micros
	if micros == 0 {
		micros = max(0, l.lines.Clock.Wall().UnixMicro()) // a guess, until the nodes' time is known
	}
	c.place, l.arrival, l.streak.locks = protocol.NewPlace(uint64(micros), l.id.name), c.arrival, 0
}

// standing returns how the nodes are to treat their queues for the call's next acquire, see
// protocol.Standing. A line that is in no queue takes a free key without a look at them, which
// saves a command on every uncontended lock. An unfair call for several keys asks as a fair one
// does while it insists (insist.go) or has a barrier up (barrier.go).
func (l *line) standing(c *Call) protocol.Standing {
	switch {
	case c.fair && l.lines.isSubscribing():
		return protocol.FairSubscribing
	case c.fair, l.insisting.isOn(), l.barrier.isUp():
		return protocol.Fair
	case l.queued:
		return protocol.Queued
	}
	return protocol.Newcomer
}

// arrival is when a call began to wait. It keeps our own reading beside the nodes' time, so that
// the latter can be worked out again.
type arrival struct {
	// local is the time by our monotonic clock, without the corrections for time that this clock
	// has missed.
	local  clock.Mono
	micros int64 // by the nodes' clocks; 0: unknown
	clocks int   // how many of them were known
}

// arrivalAt returns the arrival at a recent reading of our clock.
func (ls *Lines) arrivalAt(mono clock.Mono) arrival {
	micros, clocks := ls.Nodes.Micros(mono)
	return arrival{mono.Add(-ls.Clock.Missed()), micros, clocks}
}

// placePrecision is how much too late a place may stay when more clocks become known. A new place
// costs a round.
const placePrecision = 5 * time.Millisecond

// correct converts an arrival to the nodes' time anew, and returns whether it has changed the
// arrival. It does so in two cases:
//
//   - More of the nodes' clocks are known, as in a pool that has just connected, and they make the
//     arrival noticeably earlier.
//   - Our clock and theirs have moved apart, as after a step or a pause of this machine. We cannot
//     tell whether that was before the arrival or after it. So the later of both times counts,
//     which passes nobody. But a time in the future never does: the call would wait behind
//     everybody who comes until then.
func (ls *Lines) correct(a *arrival, now clock.Mono) bool {
	mono := a.local.Add(ls.Clock.Missed())
	anew, waited := ls.arrivalAt(mono), now.Sub(mono)
	noise := ls.patience + waited/1000 // the clock readings' error, and drift since the arrival
	earlierBy := a.micros - anew.micros
	refined := anew.clocks > a.clocks && earlierBy > placePrecision.Microseconds()
	isLater, wasInFuture := -earlierBy > noise.Microseconds(), earlierBy > (waited+noise).Microseconds()
	if a.clocks = anew.clocks; anew.micros == 0 || !refined && !isLater && !wasInFuture {
		return false
	}
	*a = anew
	return true
}
