package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// This file has the arithmetic by which two readings of a server's clock are compared with our own
// clock, for rule 5 (docs/safety.md). It keeps no state. A reading is uncertain by its round trip,
// so every result is a pair of bounds, and a jump counts as proven only if even the lower bound is
// more than the allowed drift explains. A slow network can therefore hide a jump, but never feign
// one. The same goes for a clock of ours that advances in ticks.

// ClockSample is one reading of a server's clock: its time, and ours right before the question and
// right after the answer.
type ClockSample struct {
	Micros       int64 // microseconds since 1970; 0: no reading
	Asked, Heard clock.Instant
}

// roundTrip returns how long the reading took, which is its uncertainty.
func (s ClockSample) roundTrip() time.Duration { return clock.Elapsed(s.Asked, s.Heard) }

// errorBound returns how far from the middle of the round trip the server may have read its clock.
// Ticks can hide a part of the round trip, and also shift its middle.
func (s ClockSample) errorBound(tick time.Duration) time.Duration {
	return (s.roundTrip() + 3*tick) / 2
}

// What readings of sound clocks may differ by, even if the user allows no drift.
const (
	offsetGrain = time.Millisecond // at any interval
	rateGrain   = 200e-6           // as a share of the interval: two quartz oscillators
)

// deviation returns bounds for how far the server's clock got ahead of ours from reading a to
// reading b. Negative: it fell behind. Each of our two intervals may be off by a tick.
//
//	ours      a.Asked  a.Heard                         b.Asked  b.Heard
//	             |--------|                               |--------|
//	                      |------------- least -----------|
//	             |------------------------ most --------------------|
//	theirs          a.Micros ------------------------------- b.Micros
func deviation(a, b ClockSample, tick time.Duration) (low, high time.Duration) {
	theirs := time.Duration(b.Micros-a.Micros) * time.Microsecond
	return theirs - clock.Elapsed(a.Asked, b.Heard) - tick, theirs - clock.Elapsed(a.Heard, b.Asked) + tick
}

// driftAllowance returns how far a sound clock may deviate from ours over an interval: the user's
// drift, plus the grains. The tick is in the bounds of the deviation already.
func driftAllowance(d clock.Drift, interval time.Duration) time.Duration {
	return clock.Drift{Factor: d.Factor + rateGrain, Floor: d.Floor + offsetGrain}.Allowance(interval)
}

// jumpDirection is the way in which a server's clock deviates from ours.
type jumpDirection int8

const (
	ahead  jumpDirection = 1  // it went ahead, which expires keys early; or ours stood still
	behind jumpDirection = -1 // it fell behind; or ours went ahead
)

// clockJump is how far a server's clock deviated from ours in one direction between two readings.
// The cause may be a step or a wrong rate. The zero value is no jump.
type clockJump struct {
	direction   jumpDirection
	from, to    ClockSample   // the two readings
	least, most time.Duration // the bounds of its size that the round trips leave
	excess      time.Duration // by how much least exceeds the allowance for drift
	// acrossRuns says that from was read before a restart or failover, so the readings may be of
	// two machines' clocks.
	acrossRuns bool
}

// measureJump returns the jump in one direction from reading a to reading b, proven or not. Its
// bounds hold at any round-trip time: a long one only widens them.
func measureJump(d clock.Drift, dir jumpDirection, a, b ClockSample) clockJump {
	least, most := deviation(a, b, d.Tick)
	if dir == behind {
		least, most = -most, -least
	}
	return clockJump{direction: dir, from: a, to: b, least: least, most: most, excess: least - driftAllowance(d, clock.Elapsed(a.Asked, b.Heard))}
}

// proven returns whether neither the drift nor the round trips explain the jump: that clock or ours
// is wrong.
func (j clockJump) proven() bool { return j.excess > 0 }

// resembles returns whether one fault of our own clock may have caused both jumps, which two
// servers have shown. Sizes are compared loosely, within a factor of four, because each node shows
// a wrong rate over another interval.
func (j clockJump) resembles(k clockJump) bool {
	return j.direction == k.direction && j.least/4 <= k.most && k.least/4 <= j.most
}

// measureRate returns how much faster the server's clock ran than ours from a to b, as a share, and
// by how much that may be wrong. ok is false if the interval is too short to tell.
func measureRate(a, b ClockSample, tick time.Duration) (share, bound float64, ok bool) {
	ours := (clock.Elapsed(a.Asked, b.Asked) + clock.Elapsed(a.Heard, b.Heard)) / 2
	if a.Micros == 0 || ours < time.Second {
		return 0, 0, false
	}
	theirs := time.Duration(b.Micros-a.Micros) * time.Microsecond
	return float64(theirs-ours) / float64(ours), float64(a.errorBound(tick)+b.errorBound(tick)) / float64(ours), true
}
