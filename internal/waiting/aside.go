package waiting

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Clients of other libraries know nothing of the nodes' queues, and simply ask again after a pause.
// On a busy key our callers would pass the lock to each other, and starve them. So a call with
// WithPolling stands aside, and waits as they do: it has no place in the queues, nothing wakes it,
// and it asks after each pause. It is alone in a line that Lines does not list, and that only its
// own goroutine uses.
//
// Where that would starve the call itself, it moves to its ordinary line, and waits like any other.

// standAside gives a new call its private line. ls.mu must be held.
func (c *Call) standAside(want Want) {
	c.aside, c.line = &want, &c.ownLine
	c.ownLine = line{lines: c.lines, keys: want.Keys}
	c.ownLine.calls = append(c.ownLine.room[:0], c)
}

// awaitTurnAside is AwaitTurn for a call that stands aside. It only sleeps through the pause since
// its last round, if any.
func (c *Call) awaitTurnAside(ctx context.Context) error {
	if pause := c.line.timing.due.Sub(c.lines.Clock.Mono()); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		case <-c.stop:
		}
	}
	return c.Ended(ctx)
}

// refusedAside is Refused for a call that stands aside. The call pauses, unless it may never find
// its keys free without a place: those in its way pass the key to each other, or it wants several
// keys that are busy in turns (barrier.go). Then it lines up. ls.mu must be held.
func (c *Call) refusedAside(r Refusal, now clock.Mono) {
	if !r.NeedsQueue && !c.line.starves(r, now) {
		c.line.last.result, c.line.timing.due = r.Why, now.Add(r.Pause)
		return
	}
	// lineUp replaces the line, but the call need not starve anew for its barrier.
	starvation := c.line.starvation
	c.lineUp(*c.aside)
	c.aside, c.line.starvation = nil, starvation
	if c.line.last.result == nil {
		c.line.last.result = r.Why
	}
}
