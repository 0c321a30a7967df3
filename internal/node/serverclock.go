package node

import (
	"math"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// serverClock is what we know of a node's clock: its newest reading, and when we asked for it.
type serverClock struct {
	micros int64 // server time, microseconds since 1970; 0 while unknown
	asked  clock.Mono
}

// latestSecond is the last second of the node's clock at which a request that starts at start and is waited for until
// timeout may be applied: start + timeout, rounded up, plus one second for a rate that differs and for what the
// reading's own round trip hides.
func (s serverClock) latestSecond(start clock.Mono, timeout time.Duration) int64 {
	at := s.micros + int64((start.Sub(s.asked)+timeout)/time.Microsecond)
	return (at+999_999)/1_000_000 + 1
}

// untilPast is how long after now the node's clock will have left the given second, by its newest reading; the true
// wait may be longer, so it is checked against the node's own answer.
func (s serverClock) untilPast(second int64, now clock.Mono) time.Duration {
	at := s.micros + int64((now.Sub(s.asked))/time.Microsecond)
	left := (second+1)*1_000_000 - at
	if left <= 0 {
		return 0
	}
	if left > int64(math.MaxInt64/time.Microsecond) {
		return math.MaxInt64
	}
	return time.Duration(left) * time.Microsecond
}

// noteClock stores a reading of the server's clock, and when it was asked for.
func (n *Node) noteClock(micros int64, asked clock.Mono) {
	n.mu.Lock()
	n.server = serverClock{micros: micros, asked: asked}
	n.undos.settle(micros / 1_000_000)
	n.mu.Unlock()
	if n.clock.Mono().Sub(asked) <= n.timeout { // otherwise our clock was put forward meanwhile
		n.clockAtEpoch.Store(micros - asked.SinceEpoch().Microseconds())
	}
}

// clockDue returns when the server's clock has to be read next, monotonic since the epoch.
func (n *Node) clockDue() clock.Mono { return max(n.server.asked, n.clockAskedAt).Add(n.maxClockAge) }

// Micros returns the server's time at the pool's epoch, in microseconds since 1970; 0 while it is unknown.
func (n *Node) Micros() int64 { return n.clockAtEpoch.Load() }
