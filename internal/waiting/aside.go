package waiting

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// A call with WithPolling stands aside: it has no place, nothing wakes it, and it asks after each pause. It is alone in a line that Lines does
// not list, and that only its own goroutine uses. It moves to its real line if it would starve otherwise.

// standAside gives a call that line. ls.mu must be held.
func (c *Call) standAside(want Want) {
	c.aside, c.line = &want, &c.own
	c.own = line{keys: want.Keys}
	c.own.calls = append(c.own.room[:0], c)
}

// turnAside is Turn for a call that stands aside.
func (c *Call) turnAside(ctx context.Context) error {
	ls := c.lines
	if pause := c.line.due.Sub(ls.Clock.Mono()); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		case <-ls.ctx.Done():
		}
	}
	if ls.ctx.Err() != nil {
		return ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c.asker.Ask(protocol.NoPlace)
	return nil
}

// refusedAside is Refused for a call that stands aside. ls.mu must be held.
func (c *Call) refusedAside(r Refusal, now clock.Mono) {
	if !r.NeedsQueue && !c.line.starves(r, now) {
		c.line.last, c.line.due = r.Why, now.Add(r.Pause)
		return
	}
	starvation := c.line.starvation
	c.lineUp(*c.aside)
	c.aside, c.line.starvation = nil, starvation
	if c.line.last == nil {
		c.line.last = r.Why
	}
}
