package node

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// serverClock is what a node knows of its server's clock, and when it has to read that again.
type serverClock struct {
	maxAge  time.Duration // of a reading
	timeout time.Duration // the node timeout

	newest clockReading
	// lastAsked is when the clock was last asked, with or without success, so that a server that
	// refuses TIME is not asked more often.
	lastAsked clock.Mono
	stale     bool // the server refused a request as late, so newest is wrong

	atEpoch atomic.Int64 // see Node.Micros
}

// note takes a reading that has arrived at now.
//
// The server has read its clock at some moment between the question and the answer. After a slow
// answer, or a jump of our own clock, the earliest moment could put our estimate far ahead of that
// clock, and fencing tokens with it. So such a reading moves the estimate only as far as it must.
func (c *serverClock) note(r clockReading, now clock.Mono) {
	c.newest = r
	estimate := r.micros - r.asked.SinceEpoch().Microseconds()
	if now.Sub(r.asked) > c.timeout {
		least := r.micros - now.SinceEpoch().Microseconds()
		estimate = min(max(c.atEpoch.Load(), least), estimate)
	}
	c.atEpoch.Store(estimate)
}

// due returns when the clock has to be read next. A node that is closing reads it only if requests
// depend on that.
func (c *serverClock) due(closing bool) clock.Mono {
	switch {
	case c.stale:
		return atOnce
	case closing:
		return clock.Never
	}
	return max(c.newest.asked, c.lastAsked).Add(c.maxAge)
}

// putForward follows a jump of our own clock. Any goroutine may call it.
func (c *serverClock) putForward(jump time.Duration) {
	if c.atEpoch.Load() != 0 {
		c.atEpoch.Add(-jump.Microseconds())
	}
}

// clockReading is a server's time, and when we asked for it.
type clockReading struct {
	micros int64 // server time, microseconds since 1970; 0 while unknown
	asked  clock.Mono
}

func (r clockReading) second() int64 { return r.micros / 1_000_000 }

// latestSecond is the last second of the node's clock at which a request that starts at start and
// is waited for until timeout may be applied: start + timeout, rounded up, plus one second for a
// rate that differs and for what the reading's own round trip hides.
func (r clockReading) latestSecond(start clock.Mono, timeout time.Duration) int64 {
	at := r.micros + int64((start.Sub(r.asked)+timeout)/time.Microsecond)
	return (at+999_999)/1_000_000 + 1
}

// untilPast is how long after now the node's clock will have left the given second, by this
// reading; the true wait may be longer, so it is checked against the node's own answer.
func (r clockReading) untilPast(second int64, now clock.Mono) time.Duration {
	at := r.micros + int64((now.Sub(r.asked))/time.Microsecond)
	left := (second+1)*1_000_000 - at
	if left <= 0 {
		return 0
	}
	if left > int64(math.MaxInt64/time.Microsecond) {
		return math.MaxInt64
	}
	return time.Duration(left) * time.Microsecond
}
