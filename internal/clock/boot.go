//go:build linux || darwin

package clock

import (
	"sync/atomic"
	"time"
)

// bootIsSet says whether somebody may set the clock that counts suspension.
const bootIsSet = false

// systemTick is 0, because Go asks a hardware counter for each reading: through
// clock_gettime(CLOCK_MONOTONIC) on Linux, and mach_absolute_time on macOS.
const systemTick = 0

// newBootClock returns a clock that counts from now and includes time spent suspended.
func newBootClock() func() time.Duration {
	epoch := time.Now()
	c := &bootClock{boot: readBootTime, others: func() (mono, wall time.Duration) {
		t := time.Now()
		return t.Sub(epoch), t.Round(0).Sub(epoch.Round(0))
	}}
	start := c.read()
	return func() time.Duration { return c.read() - start }
}

// bootClock is CLOCK_BOOTTIME without its price: the system call was a fifth of a busy client's
// time, while Go reads the two other clocks without one. On waking the kernel adds what it slept to
// the wall clock and to CLOCK_BOOTTIME in one step, and it slews the wall clock and the monotonic
// one alike; so while wall - monotonic is what it was, nothing was slept, and boot - monotonic is
// what it was too. After a step of the wall clock, by whatever cause, the clock itself is read.
// Unseen stays one case: a wall clock that is set back by what was slept, to 50 us, before anybody
// looks. (__timekeeping_inject_sleeptime and timekeeping_adjust in Linux,
// kernel/time/timekeeping.c.)
//
// On macOS, CLOCK_MONOTONIC_RAW takes the place of CLOCK_BOOTTIME. Only the wall clock is slewed
// there, which costs a further reading for each 50 us of its correction.
type bootClock struct {
	others func() (mono, wall time.Duration) // set by newBootClock, then read-only, like boot
	boot   func() time.Duration              // CLOCK_BOOTTIME itself
	known  atomic.Pointer[moment]
}

// moment is one moment by all three clocks.
type moment struct {
	mono, wall, boot time.Duration
}

// bootTolerance is what readings of clocks, one right after the other, may differ by without a
// step: far more than they take, far less than a suspend or any drift's floor.
const bootTolerance = 50 * time.Microsecond

func (c *bootClock) read() time.Duration {
	mono, wall := c.others()
	if k := c.known.Load(); k != nil && k.explains(mono, wall) {
		return k.boot + mono - k.mono
	}
	// What the clock says is kept where nothing came between this reading and those of the others:
	// otherwise the next caller reads it too.
	k := &moment{mono: mono, wall: wall, boot: c.boot()}
	if mono, wall = c.others(); mono-k.mono <= bootTolerance && k.explains(mono, wall) {
		c.known.Store(k)
	}
	return k.boot
}

// explains says whether the wall clock went on with the monotonic one since then.
func (k *moment) explains(mono, wall time.Duration) bool {
	off := (wall - k.wall) - (mono - k.mono)
	return max(off, -off) <= bootTolerance
}
