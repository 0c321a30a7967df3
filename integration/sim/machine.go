package sim

import (
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/testkit/coarse"
)

// machine is the computer of a client's process. It has clocks, and can stand still.
type machine struct {
	w      *world
	ahead  atomic.Int64 // how far its clocks ran on while it was suspended
	wall   atomic.Int64 // how far its wall clock is ahead
	stood  atomic.Int64 // for how long its clocks have stood still, in all
	frozen gate         // the process stands still
	ticks  coarse.Clock // by how much the readings of its clocks lag

	// Minus the time that its clocks missed in pauses, plus the part of it that the newest pool has
	// noticed. Each pool has its own: a closed one may still finish a check of the clocks.
	missed atomic.Pointer[atomic.Int64]

	mu        sync.Mutex    // guards the fields below
	disturbed time.Duration // when it last went on after it stood still
	paused    time.Duration // when its clocks last went on after they stood still
}

func newMachine(w *world, tick time.Duration) *machine {
	m := &machine{w: w, ticks: coarse.Clock{Tick: tick}, disturbed: -time.Hour, paused: -time.Hour}
	m.missed.Store(new(atomic.Int64))
	return m
}

// clocks returns the machine's clocks for a pool that is made now. They begin at 0, whatever an
// earlier pool has missed.
func (m *machine) clocks() clock.Source {
	began := m.read()
	epoch := began.Add(time.Duration(m.ahead.Add(m.missed.Swap(new(atomic.Int64)).Load())))
	return clock.Source{Tick: m.ticks.Tick, Missed: m.missed.Load(),
		Mono: func() time.Duration { return m.read().Sub(began) },
		Boot: func() time.Duration { return m.boot(epoch) },
		Wall: func() time.Time { return m.read().Add(time.Duration(m.wall.Load())) }}
}

// read returns the time as the machine's ticks show it.
func (m *machine) read() time.Time { return time.Now().Add(-m.lag()) }

// lag returns by how much a reading of the machine's clocks lags now. The ticks stand still with
// the clocks, or else a reading after a pause could be lower than one before.
func (m *machine) lag() time.Duration { return m.ticks.Lag(m.w.now() - time.Duration(m.stood.Load())) }

// overrun returns by how much a lock may outlast the time that its handle shows as left: at the
// deadline, the clock may lag by a whole tick.
func (m *machine) overrun() time.Duration { return m.ticks.Tick - m.lag() }

// now reads the clock by which the machine's locks end, without the lag of its ticks.
func (m *machine) now() time.Duration {
	return m.w.now() + time.Duration(m.ahead.Load()+m.missed.Load().Load())
}

// boot reads the clock, and then stands still if the process is frozen. The worst place to stop is
// between the reading and its use. boot cannot stand still if its caller holds a mutex: in a bubble
// a goroutine that waits for a mutex stops time.
func (m *machine) boot(epoch time.Time) time.Duration {
	d := m.read().Sub(epoch) + time.Duration(m.ahead.Load())
	if m.standing() > 0 && mayStand() {
		m.thaw()
	}
	return d
}

// The functions that read the clock without holding a mutex.
var standing = []string{"voters.(*Options).Now", "redlock.(*watchdog).now"}

func mayStand() bool {
	var pcs [8]uintptr
	frames := runtime.CallersFrames(pcs[:runtime.Callers(4, pcs[:])])
	for {
		f, more := frames.Next()
		for _, s := range standing {
			if strings.HasSuffix(f.Function, s) {
				return true
			}
		}
		if !more {
			return false
		}
	}
}

// standing returns for how long the process will stand still.
func (m *machine) standing() time.Duration { return m.frozen.left() }

// thaw waits until the process runs.
func (m *machine) thaw() { m.frozen.pass(always) }

// wake ends a freeze or a pause before its time.
func (m *machine) wake() {
	if _, until := m.since(); until > m.w.now() {
		m.miss(m.w.now() - until) // or else its clocks would have gone back
		m.note(0, true)
	}
	if m.standing() > 0 {
		m.frozen.open()
		m.note(0, false)
	}
}

// freeze stops the process for d: it reads and writes nothing, and its goroutines stop at their
// next step. It cuts no pause short.
func (m *machine) freeze(d time.Duration) {
	_, paused := m.since()
	d = max(d, paused-m.w.now())
	m.frozen.shut(d)
	m.note(d, false)
}

// suspend lets d go by at once, as if nothing had run meanwhile but the boot clock.
func (m *machine) suspend(d time.Duration) {
	m.ahead.Add(int64(d))
	m.note(0, false)
}

// pause freezes the machine for d, and its clocks with it.
func (m *machine) pause(d time.Duration) {
	m.freeze(d)
	m.miss(d) // at once, for nothing reads them meanwhile
	m.note(d, true)
}

// miss takes d off the machine's clocks.
func (m *machine) miss(d time.Duration) {
	m.missed.Load().Add(-int64(d))
	m.stood.Add(int64(d))
}

func (m *machine) note(d time.Duration, paused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.disturbed = m.w.now() + max(d, m.standing())
	if paused {
		m.paused = m.w.now() + d
	}
}

// since returns when the machine last went on: after it stood still, and after a pause of its
// clocks.
func (m *machine) since() (disturbed, paused time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disturbed, m.paused
}
