package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Sample is one reading of a server's clock: its time, and ours right before the question and right after the answer.
type ClockSample struct {
	Micros       int64 // microseconds since 1970; 0: no reading
	Asked, Heard clock.Instant
}

func (s ClockSample) roundTrip() time.Duration { return clock.Elapsed(s.Asked, s.Heard) }

// What readings of good clocks may differ by, even if no drift is allowed.
const (
	offsetGrain = time.Millisecond
	rateGrain   = 200e-6 // two quartz oscillators
)

// deviation returns bounds for how far the server's clock got ahead of ours from a to b. Negative: it fell behind.
//
//	ours      a.Asked  a.Heard                         b.Asked  b.Heard
//	             |--------|                               |--------|
//	                      |------------- least -----------|
//	             |------------------------ most --------------------|
//	theirs          a.Micros ------------------------------- b.Micros
func deviation(a, b ClockSample) (low, high time.Duration) {
	theirs := time.Duration(b.Micros-a.Micros) * time.Microsecond
	return theirs - clock.Elapsed(a.Asked, b.Heard), theirs - clock.Elapsed(a.Heard, b.Asked)
}

// allowance returns how far a clock within the drift may deviate over an interval.
func driftAllowance(d clock.Drift, interval time.Duration) time.Duration {
	return clock.Drift{Factor: d.Factor + rateGrain, Floor: d.Floor + offsetGrain}.Allowance(interval)
}

// direction is the way in which a server's clock deviates from ours.
type jumpDirection int8

const (
	ahead  jumpDirection = 1
	behind jumpDirection = -1
)

// jump is how far a server's clock deviated in one direction between two readings.
type clockJump struct {
	direction   jumpDirection
	from, to    ClockSample
	least, most time.Duration // the bounds that the round trips leave
	excess      time.Duration // of least over the allowance
	acrossRuns  bool          // from is of the run before, so the readings may be of two clocks
}

// measure returns the jump from a to b. Its bounds hold at any round-trip time: a long one only widens them.
func measureJump(d clock.Drift, dir jumpDirection, a, b ClockSample) clockJump {
	least, most := deviation(a, b)
	if dir == behind {
		least, most = -most, -least
	}
	return clockJump{direction: dir, from: a, to: b, least: least, most: most, excess: least - driftAllowance(d, clock.Elapsed(a.Asked, b.Heard))}
}

// proven returns whether neither the drift nor the round trips explain the jump: that clock or ours is wrong.
func (j clockJump) proven() bool { return j.excess > 0 }

// resembles returns whether one fault of our own clock may have caused both jumps. Sizes are compared loosely, because each node shows a
// wrong rate over another interval.
func (j clockJump) resembles(k clockJump) bool {
	return j.direction == k.direction && j.least/4 <= k.most && k.least/4 <= j.most
}

// rate returns how much faster the server's clock ran than ours from a to b, as a share, and by how much that may be wrong. ok is false if
// the interval is too short to tell.
func measureRate(a, b ClockSample) (share, bound float64, ok bool) {
	ours := (clock.Elapsed(a.Asked, b.Asked) + clock.Elapsed(a.Heard, b.Heard)) / 2
	if a.Micros == 0 || ours < time.Second {
		return 0, 0, false
	}
	theirs := time.Duration(b.Micros-a.Micros) * time.Microsecond
	return float64(theirs-ours) / float64(ours), float64(a.roundTrip()+b.roundTrip()) / 2 / float64(ours), true
}
