package voters

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Each reading of a server's clock is compared with earlier ones of the same run (baselines.go). If they differ by more than the drift and
// the round trips explain, that clock or ours is wrong. This pool then excludes the node, and asks the others which it is (clockcheck.go).

// clockTries is how often a node's clock is read in a row while a check has no final answer from it.
const clockTries = 3

// Compare compares a reading of the node's clock with earlier ones. If it returns false, the votes that came with the reading do not count:
// that clock or ours is wrong.
func (v *Voter) Compare(s Sample) bool {
	vs, b := v.vs, &v.clocks
	if vs.Guard == 0 || s.Micros == 0 {
		return true
	}

	// 1. Catch up with what has happened since the last reading.
	if corrected := vs.Clock.Corrected(); corrected != v.missed {
		b.shift(corrected - v.missed)
		v.missed = corrected
		return !v.wasInFlight(s) // our clock was put forward, perhaps during this reading; the next one shows what this one would have
	}
	if v.wasInFlight(s) {
		return false
	}
	if vs.restartsClock(v.index) {
		v.testifyLate(s)
		v.settleClock()
	}
	if clock.Elapsed(b.last.Heard, s.Asked) > vs.readingLasts() {
		*b = baselines{}
	}

	// 2. Compare.
	jumped := b.compare(vs.Drift, s)
	if b.keep(s, vs.MaxClockAge()/4) && !jumped {
		v.updateStats(s)
	}
	if jumped {
		v.wantedMarker = protocol.Unmatched
		vs.exclude(v.index, b.unsettled)
	}

	// 3. Ask the other nodes, or answer them.
	v.askWitnesses()
	if check := vs.check.Load(); check != nil && check.suspect != v.index {
		a := vs.testify(b, check)
		if a.verdict == deviates {
			b.check = check
		}
		vs.answerCheck(check, v.index, a)
	}
	return !b.unsettled.proven()
}

// readingLasts returns for how long the last reading of a clock is kept: until nothing from its time is believed any more, for a pause of our
// clocks would prolong that unnoticed. A lock lasts for a guard. What witnesses say lasts for a term, and may be newer than the reading.
func (vs *Voters) readingLasts() time.Duration {
	if vs.Failover == 0 { // no server needs witnesses
		return vs.Guard
	}
	return max(vs.Guard, 2*vs.term())
}

// hiddenPause returns how far a new run's clock may be ahead of the last one's before we suspect a pause of ours. A node bridges a lock
// only while more than F is left of it, so a pause of F has not expired its key.
func (vs *Voters) hiddenPause() time.Duration { return max(vs.Failover, maxSkew) }

// settleClock drops the readings that would show again what a check has settled.
func (v *Voter) settleClock() {
	b := &v.clocks
	switch check := b.check; {
	case check == nil || check.number+1 != v.vs.checks.Load():
		*b = baselines{} // our own clock may have gone wrong after the last reading
	case check.outcome == undecided && v.vs.isSmall(b.unsettled):
		b.unsettled, b.check = jump{}, nil // a wrong rate adds up until the other nodes can tell
	default:
		b.restart()
	}
}

// askWitnesses opens a check if this clock has jumped, and it is its turn.
func (v *Voter) askWitnesses() {
	if b := &v.clocks; b.unsettled.proven() {
		if check := v.vs.openCheck(v.index, b.unsettled); check != nil {
			b.check = check
			v.vs.closeCheck(check) // there may be nobody to wait for
		}
	}
}

// clockWanted returns whether the node's clock must be read, for a check or after one.
func (v *Voter) clockWanted() bool {
	vs := v.vs
	if check := vs.check.Load(); check != nil {
		vs.closeCheck(check) // a node that it waits for may have gone away
	}
	v.askWitnesses()
	vs.mu.Lock()
	defer vs.mu.Unlock()
	check := vs.check.Load()
	return vs.nodes[v.index].compare || check != nil && !check.answers[v.index].final
}

// readClock reads the server's time. It returns false if the connection broke.
func (v *Voter) readClock(c Conn) bool {
	now := redis.NewTimeCmd(context.Background(), "time")
	asked := v.vs.Now()
	if !c.Exchange(now) {
		return false
	}
	if now.Err() == nil {
		v.Compare(Sample{Micros: now.Val().UnixMicro(), Asked: asked, Heard: v.vs.Now()})
	}
	return true
}

// restartsClock returns once that a check has settled what this clock showed.
func (vs *Voters) restartsClock(i int) bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	anew := vs.nodes[i].compare
	vs.nodes[i].compare = false
	return anew
}

func (vs *Voters) isRevoked(i int) bool {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.nodes[i].revoked
}

func (vs *Voters) excludedUntil(i int) clock.Mono {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	return vs.nodes[i].excluded
}

// Now returns the time on clocks that can be compared with those of nodes. Without a guard nobody compares them, and one clock is enough.
func (vs *Voters) Now() clock.Instant {
	if vs.Guard == 0 {
		return clock.Instant{Mono: vs.Clock.Mono()}
	}
	return vs.Clock.Pace()
}

// MaxClockAge returns how old the last reading of a node's clock may be. It stays well below readingLasts.
func (vs *Voters) MaxClockAge() time.Duration {
	const longest, shortest = time.Second, 2 * time.Millisecond
	if vs.Guard == 0 {
		return longest
	}
	return max(shortest, min(longest, vs.Guard/3))
}

// ClockStats is a server's clock as it was last compared with this machine's.
type ClockStats struct {
	Offset    time.Duration // how far it is ahead of this machine's wall clock
	Bound     time.Duration // by how much Offset may be wrong: half a round trip
	Rate      float64       // how much faster than ours it runs, as a share: 0.01 is 1 %
	RateBound float64       // by how much Rate may be wrong; 0 until Rate is known
}

// rateWindow is the longest time over which Stats measures a rate.
const rateWindow = 30 * time.Second

// updateStats stores what Stats shows of the clock. Its rate is counted from an earlier reading.
func (v *Voter) updateStats(s Sample) {
	c := v.ClockStats()
	c.Offset, c.Bound = time.Duration(s.Micros-time.Now().UnixMicro())*time.Microsecond+s.width()/2, s.width()/2
	if share, bound, ok := rate(v.clocks.oldest(min(v.vs.Guard, rateWindow)), s); ok {
		c.Rate, c.RateBound = share, bound
	}
	v.stats.Store(&c)
}

// ClockStats can be called by any goroutine.
func (v *Voter) ClockStats() ClockStats {
	if c := v.stats.Load(); c != nil {
		return *c
	}
	return ClockStats{}
}
