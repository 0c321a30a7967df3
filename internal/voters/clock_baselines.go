package voters

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// This file keeps the earlier readings of one server's clock, against which a new one is checked
// for a jump (rule 5 of docs/safety.md). A jump is a deviation from our clock between two readings;
// it is proven if the allowed drift and the round trips cannot explain it (clock_sample.go). It
// stays unsettled until a cross-check with the other nodes has decided whose clock is wrong
// (clock_crosscheck.go).

// clockBaselines are earlier readings of one server's clock.
//
// Each reading bounds what a clock within the drift may show later. The bounds of all readings
// widen at the same rate, so the tightest upper and lower bound stay the tightest, and two
// comparisons do the work of one with every reading. A step shows at once if it exceeds the round
// trips. A wrong rate shows when its excess over the drift has added up to them, however long that
// takes.
type clockBaselines struct {
	upper, lower ClockSample // the readings that give those bounds
	last         ClockSample // the newest reading

	// history has further readings, the oldest first, and sparser with age. It tells when a jump
	// happened, and what this clock did during the jump of another.
	history []ClockSample

	unsettled clockJump   // the largest jump that no cross-check has settled
	check     *crossCheck // the last one in which that jump was counted

	// runTolerance is not 0 after a restart or failover, until the next reading. Then last is of
	// the previous run, and the new run's clock may be so far ahead of it.
	runTolerance time.Duration
}

// historyHorizon is how far back the history goes.
const historyHorizon = time.Hour

// isComparable returns whether there are readings of the server's present run.
func (b *clockBaselines) isComparable() bool { return b.last.Micros != 0 && b.runTolerance == 0 }

// compare takes a new reading, and returns whether it proves a new jump, which it then notes as
// unsettled unless a larger one is.
func (b *clockBaselines) compare(d clock.Drift, s ClockSample) (jumped bool) {
	// The first reading of a run begins a new series. It can only show a large jump ahead since the
	// previous run, which may be our own pause.
	if !b.isComparable() {
		j := measureJump(d, ahead, b.last, s)
		if jumped = b.last.Micros != 0 && j.excess > b.runTolerance; jumped {
			j.acrossRuns = true
			b.unsettled = j
		}
		b.upper, b.lower, b.last, b.runTolerance = s, s, s, 0
		return jumped
	}

	// Any later reading is measured against the tightest bound in each direction.
	up, down := measureJump(d, ahead, b.upper, s), measureJump(d, behind, b.lower, s)
	if jumped = up.proven() || down.proven(); jumped {
		j := up
		if down.proven() {
			j = down
		}
		if j = b.locate(d, j); j.excess > b.unsettled.excess {
			b.unsettled = j
		}
	}

	// The reading becomes a baseline if its bound is at least as tight: measured against itself, it
	// shows how much room that leaves. After a jump it always does, or else the same jump would be
	// found again.
	if jumped || measureJump(d, ahead, s, s).excess >= up.excess {
		b.upper = s
	}
	if jumped || measureJump(d, behind, s, s).excess >= down.excess {
		b.lower = s
	}
	b.last = s
	return jumped
}

// locate narrows a proven jump down in time. It measures the jump from the newest reading that
// still shows three quarters of its excess: the shorter the interval, the better other nodes can
// tell what happened in it. The upper bound remains that of the whole jump.
func (b *clockBaselines) locate(d clock.Drift, whole clockJump) clockJump {
	// Find the largest excess that any reading shows, and then the newest reading that comes close
	// to it.
	all := b.all()
	for _, base := range all {
		if j := measureJump(d, whole.direction, base, whole.to); j.excess > whole.excess {
			whole = j
		}
	}
	newest := whole
	for _, base := range all {
		j := measureJump(d, whole.direction, base, whole.to)
		if j.excess >= whole.excess-whole.excess/4 && base.Asked.Mono > newest.from.Asked.Mono {
			newest = j
		}
	}
	newest.most = max(whole.most, newest.least)
	return newest
}

// all returns all readings that are kept, in no particular order, and some of them twice.
func (b *clockBaselines) all() []ClockSample {
	return slices.Concat(b.history, []ClockSample{b.upper, b.lower, b.last})
}

// keep adds a reading to the history and returns true, unless the last one there is newer than
// interval. It thins the history out, leaving gaps of up to a quarter of their age, so that a few
// dozen readings cover the whole horizon.
func (b *clockBaselines) keep(s ClockSample, interval time.Duration) bool {
	age := func(i int) time.Duration { return clock.Elapsed(b.history[i].Heard, s.Heard) }
	if n := len(b.history); n > 0 && age(n-1) < interval {
		return false
	}
	b.history = append(b.history, s)
	for i := len(b.history) - 2; i >= 0; i-- {
		// Drop a reading if the next one reaches the horizon already, or if its two neighbours are
		// close enough without it.
		if age(i+1) > historyHorizon || i > 0 && age(i-1)-age(i+1) <= age(i+1)/4 {
			b.history = slices.Delete(b.history, i, i+1)
		}
	}
	return true
}

// oldest returns the oldest reading that is at most limit older than the last one.
func (b *clockBaselines) oldest(limit time.Duration) ClockSample {
	for _, s := range b.history {
		if clock.Elapsed(s.Heard, b.last.Asked) <= limit {
			return s
		}
	}
	return b.last
}

// forNewRun returns the baselines with which the node's next run begins. Only the last reading is
// kept, since the new run may be on another machine. But that one is needed: if all servers restart
// while our VM is paused, nothing else can show the pause.
func (b *clockBaselines) forNewRun(tolerance time.Duration) clockBaselines {
	return clockBaselines{last: b.last, runTolerance: tolerance}
}

// restart forgets all but the last reading, which begins a new series.
func (b *clockBaselines) restart() {
	*b = clockBaselines{upper: b.last, lower: b.last, last: b.last, history: []ClockSample{b.last}}
}

// shift moves our side of all readings along with our clock, which was put forward. Otherwise the
// correction would look like a jump.
func (b *clockBaselines) shift(by time.Duration) {
	move := func(readings ...*ClockSample) {
		for _, s := range readings {
			s.Asked = clock.Instant{Mono: s.Asked.Mono.Add(by), Boot: s.Asked.Boot + by}
			s.Heard = clock.Instant{Mono: s.Heard.Mono.Add(by), Boot: s.Heard.Boot + by}
		}
	}
	move(&b.upper, &b.lower, &b.last, &b.unsettled.from, &b.unsettled.to)
	for i := range b.history {
		move(&b.history[i])
	}
}
