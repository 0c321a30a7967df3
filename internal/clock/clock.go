// Package clock reads time so that a suspend, a step or a wrong rate can only shorten a lock.
package clock

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Forever is longer than anything waits here, and short enough for sums of it not to overflow.
const Forever = 100 * 365 * 24 * time.Hour

// Mono is a moment on a pool's monotonic clock, in nanoseconds since the pool's epoch. The
// comparison operators, min and max apply to it.
type Mono int64

// Never is later than any moment that a pool lives to see.
const Never = Mono(Forever)

// Add returns the moment d after m.
func (m Mono) Add(d time.Duration) Mono { return m + Mono(d) }

// Sub returns the time from earlier to m.
func (m Mono) Sub(earlier Mono) time.Duration { return time.Duration(m - earlier) }

// SinceEpoch returns the time from the pool's epoch to m.
func (m Mono) SinceEpoch() time.Duration { return time.Duration(m) }

// AtomicMono is a Mono that goroutines share without a mutex.
type AtomicMono struct{ v atomic.Int64 }

// Load returns the last moment that was stored, or the epoch.
func (a *AtomicMono) Load() Mono { return Mono(a.v.Load()) }

// Store replaces the moment.
func (a *AtomicMono) Store(m Mono) { a.v.Store(int64(m)) }

// Instant is a moment on two clocks, each since the pool's epoch. Instants are compared and never
// added to: sums overflow at TTLs of centuries.
type Instant struct {
	Mono Mono          // may stand still while the machine is suspended
	Boot time.Duration // counts suspension (other than on Linux and macOS, by the wall clock)
}

// At returns the instant d after the epoch, on a machine that was never suspended.
func At(d time.Duration) Instant { return Instant{Mono(d), d} }

// Earlier returns the instant d before i.
func (i Instant) Earlier(d time.Duration) Instant { return Instant{i.Mono.Add(-d), i.Boot - d} }

// Earliest returns the latest instant that is after none of the given ones, on either clock.
func Earliest(instants ...Instant) Instant {
	first := instants[0]
	for _, at := range instants[1:] {
		first = Instant{Mono: min(first.Mono, at.Mono), Boot: min(first.Boot, at.Boot)}
	}
	return first
}

// Elapsed is the time from a to b by whichever clock saw more of it, so that a suspend or a stepped
// clock can only shorten a lock.
func Elapsed(a, b Instant) time.Duration {
	return max(b.Mono.Sub(a.Mono), b.Boot-a.Boot)
}

// Machine reads a clock that all processes of this machine share, and that counts suspension. On
// Linux and macOS that is the time since the boot, which nobody sets, and elsewhere the wall clock.
func Machine() time.Duration {
	if sinceBoot := readBootTime(); sinceBoot > 0 {
		return sinceBoot
	}
	return time.Duration(time.Now().UnixNano())
}

// Clock reads instants. Make one with New.
type Clock struct {
	mono     func() time.Duration // the monotonic clock, since the epoch
	boot     func() time.Duration // the clock that counts suspension, since the epoch
	missed   *atomic.Int64        // what both clocks have missed, by most of the nodes' clocks
	wall     func() time.Time
	tick     time.Duration
	settable bool // boot is the wall clock; never so with a simulated Source

	corrections *corrections
}

// corrections is the part of missed that Correct has added.
type corrections struct {
	mu  sync.Mutex // guards sum, and is held while Correct adds to missed
	sum time.Duration
}

// Source is where a Clock has its time from.
type Source struct {
	// Mono is the monotonic clock: the time since the Clock was made; nil: Go's.
	Mono func() time.Duration
	// Boot is the clock that runs on while the machine is suspended: the time since the Clock was
	// made. It may block, as a process does that is frozen, where its caller holds no mutex.
	Boot func() time.Duration
	// Missed is added to both clocks; the pool adds to it what it learns that they have missed. A
	// machine that is paused for d, so that all of its clocks stand still, subtracts d.
	Missed *atomic.Int64
	// Wall is the machine's time of day; nil: time.Now.
	Wall func() time.Time
	// Tick is by how much a reading of any of these clocks may lag behind the true time.
	Tick time.Duration
}

// Simulate, where it is not nil, gives the next Clock its source; set it right before, in one
// goroutine. Nil outside of simulations.
var Simulate func() Source

// New makes a clock whose epoch is now.
func New() Clock {
	if Simulate != nil {
		return From(Simulate())
	}
	c := From(Source{Boot: newBootClock(), Missed: new(atomic.Int64), Tick: systemTick})
	c.settable = bootIsSet
	return c
}

// From makes a clock whose epoch is now, of a source.
func From(s Source) Clock {
	if s.Wall == nil {
		s.Wall = time.Now
	}
	if epoch := time.Now(); s.Mono == nil {
		s.Mono = func() time.Duration { return time.Since(epoch) }
	}
	return Clock{mono: s.Mono, boot: s.Boot, missed: s.Missed, wall: s.Wall, tick: s.Tick, corrections: new(corrections)}
}

// Now reads both clocks. What decides over ownership asks it.
func (c Clock) Now() Instant {
	return Instant{Mono: c.Mono(), Boot: c.boot() + c.Missed()}
}

// Mono is the cheap half of Now, for what only paces us: timeouts, pauses, probes.
func (c Clock) Mono() Mono { return Mono(c.mono() + c.Missed()) }

// Tick is by how much a reading may lag behind the true time. So the time between two readings may
// be that much longer or shorter than it seems.
func (c Clock) Tick() time.Duration { return c.tick }

// Wall is the machine's time of day. It may be wrong by any amount, so safety never rests on it
// alone.
func (c Clock) Wall() time.Time { return c.wall() }

// Pace is now on clocks that nobody sets: servers' clocks are compared with it.
func (c Clock) Pace() Instant {
	if c.settable {
		return At(c.Mono().SinceEpoch())
	}
	return c.Now()
}

// Correct puts the clock forward by what it missed while the machine was paused: everything that is
// measured from before to after the pause is longer by that, at once.
func (c Clock) Correct(missed time.Duration) {
	missed = min(missed, Forever)
	c.corrections.mu.Lock()
	defer c.corrections.mu.Unlock()
	c.corrections.sum += missed
	c.missed.Add(int64(missed))
}

// Corrected is the sum of all corrections. If two calls return the same, none fell between instants
// that were read between them.
func (c Clock) Corrected() time.Duration {
	c.corrections.mu.Lock()
	defer c.corrections.mu.Unlock()
	return c.corrections.sum
}

// Missed is what is added to both clocks, see Source.
func (c Clock) Missed() time.Duration { return time.Duration(c.missed.Load()) }

// Drift is what two clocks may differ by over an interval: a share of it, plus a floor for the
// servers' milliseconds, plus the tick of the clock on which we measure the interval.
type Drift struct {
	Factor      float64
	Floor, Tick time.Duration
}

// Allowance is the time taken off an interval, rounded up; never more than the largest duration.
func (d Drift) Allowance(interval time.Duration) time.Duration {
	share, fixed := math.Ceil(float64(interval)*d.Factor), d.Floor+d.Tick
	if share >= float64(math.MaxInt64-fixed) {
		return math.MaxInt64
	}
	return time.Duration(share) + fixed
}

// Stretch is how long to wait by our clock for an interval to be over by everybody's; Forever at
// most.
func (d Drift) Stretch(interval time.Duration) time.Duration {
	allowance := d.Allowance(interval)
	if allowance >= Forever || interval >= Forever-allowance {
		return Forever
	}
	return interval + allowance
}
