// Package coarse models a clock that advances in ticks, like that of Windows, in virtual time.
package coarse

import (
	"sync"
	"time"
)

// WindowsTick is the longest tick of Windows, and its default.
const WindowsTick = 15625 * time.Microsecond

// catchUpAfter is at how many different moments the clock shows one reading, at most.
const catchUpAfter = 16

// Clock says how far a ticking clock is behind the true time. The zero Clock is exact.
//
// A timer on Windows fires only when the ticking clock has reached its time, but a timer in a
// bubble is exact. Code that sleeps for the last nanosecond before a deadline would wake up
// millions of times until the next tick. So the clock also catches up when it was read at many
// different moments. Its readings still never fall, and still lag by less than a tick.
type Clock struct {
	Tick time.Duration // read-only after the first call of Lag

	mu      sync.Mutex    // guards the fields below
	shown   time.Duration // the present reading
	readAt  time.Duration // the latest true time at which the clock was read
	moments int           // at how many true times it has shown the present reading
}

// Lag returns by how much a reading lags at the true time now, which counts from a tick. All calls
// at one moment return the same, so the order of goroutines does not matter.
func (c *Clock) Lag(now time.Duration) time.Duration {
	if c.Tick == 0 {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if now > c.readAt {
		c.readAt = now
		c.moments++
		if ticked := now.Truncate(c.Tick); ticked > c.shown {
			c.shown, c.moments = ticked, 1
		} else if c.moments > catchUpAfter {
			c.shown, c.moments = now, 1
		}
	}
	return max(0, now-c.shown)
}
