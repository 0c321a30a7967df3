//go:build !linux && !darwin

package clock

import "time"

// bootIsSet says whether somebody may set the clock that counts suspension.
const bootIsSet = true

// systemTick is the longest that Microsoft documents for QueryInterruptTime, whose counter Go reads
// on Windows. The counter moves only at a clock interrupt, and any process can change the period,
// so no measurement could replace this bound. Other systems are not known to be finer.
const systemTick = 15625 * time.Microsecond

// newBootClock returns the wall clock, counted from now: it goes on while the machine is suspended,
// and where it is stepped it can only shorten a lock, for elapsed takes the larger of two clocks.
// On Windows, the monotonic clock counts a suspension too: Go reads the interrupt time there.
func newBootClock() func() time.Duration {
	start := time.Now().Round(0)
	return func() time.Duration { return time.Now().Round(0).Sub(start) }
}

// readBootTime returns 0, because no clock for the time since the boot is known here.
func readBootTime() time.Duration { return 0 }
