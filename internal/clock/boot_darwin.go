package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// readBootTime reads a clock that nobody sets, and that runs on while the machine sleeps: see
// Apple's clock_gettime(3). Go's monotonic clock is mach_absolute_time, which stops meanwhile.
// A failure gives 0, which leaves the monotonic clock to decide.
func readBootTime() time.Duration {
	var ts unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts) != nil {
		return 0
	}
	return time.Duration(ts.Nano())
}
