package clockcheck

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// baselines are earlier readings of one server's clock.
//
// Each reading bounds what a clock within the drift may show later. The bounds of all readings widen at the same rate, so the tightest upper
// and lower bound stay the tightest, and two comparisons do the work of one with every reading. A step shows at once if it exceeds the round
// trips. A wrong rate shows when its excess over the drift has added up to them, however long that takes.
type baselines struct {
	upper, lower Sample   // the readings that give those bounds
	last         Sample   // the newest
	history      []Sample // oldest first, sparser with age: tells when a jump happened, and what this clock did during that of another

	unsettled jump     // the largest that no inquiry has settled
	inquiry   *inquiry // the last one in which that jump was counted

	tolerance time.Duration // if not 0, last is of the run before, and this run's clock may be so far ahead of it
}

// horizon is how far back the history goes.
const horizon = time.Hour

// isComparable returns whether there are readings of the present run.
func (b *baselines) isComparable() bool { return b.last.Micros != 0 && b.tolerance == 0 }

// compare takes a new reading, and returns whether it proves a new jump.
func (b *baselines) compare(d clock.Drift, s Sample) (jumped bool) {
	if !b.isComparable() {
		j := measure(d, ahead, b.last, s)
		if jumped = b.last.Micros != 0 && j.excess > b.tolerance; jumped {
			j.acrossRuns = true
			b.unsettled = j
		}
		b.upper, b.lower, b.last, b.tolerance = s, s, s, 0
		return jumped
	}
	up, down := measure(d, ahead, b.upper, s), measure(d, behind, b.lower, s)
	if jumped = up.proven() || down.proven(); jumped {
		j := up
		if down.proven() {
			j = down
		}
		if j = b.locate(d, j); j.excess > b.unsettled.excess {
			b.unsettled = j
		}
	}
	// Measured against itself, a reading shows how much room its own bounds leave.
	if jumped || measure(d, ahead, s, s).excess >= up.excess {
		b.upper = s
	}
	if jumped || measure(d, behind, s, s).excess >= down.excess {
		b.lower = s
	}
	b.last = s
	return jumped
}

// locate measures a jump from the newest reading that shows most of it: the shorter the interval, the better other nodes can tell what
// happened in it. The upper bound remains that of the whole jump.
func (b *baselines) locate(d clock.Drift, whole jump) jump {
	all := b.all()
	for _, base := range all {
		if j := measure(d, whole.direction, base, whole.to); j.excess > whole.excess {
			whole = j
		}
	}
	newest := whole
	for _, base := range all {
		j := measure(d, whole.direction, base, whole.to)
		if j.excess >= whole.excess-whole.excess/4 && base.Asked.Mono > newest.from.Asked.Mono {
			newest = j
		}
	}
	newest.most = max(whole.most, newest.least)
	return newest
}

func (b *baselines) all() []Sample {
	return slices.Concat(b.history, []Sample{b.upper, b.lower, b.last})
}

// keep adds a reading to the history and returns true, unless the last one there is newer than interval. It thins the history out, leaving
// gaps of up to a quarter of their age.
func (b *baselines) keep(s Sample, interval time.Duration) bool {
	age := func(i int) time.Duration { return clock.Elapsed(b.history[i].Heard, s.Heard) }
	if n := len(b.history); n > 0 && age(n-1) < interval {
		return false
	}
	b.history = append(b.history, s)
	for i := len(b.history) - 2; i >= 0; i-- {
		if age(i+1) > horizon || i > 0 && age(i-1)-age(i+1) <= age(i+1)/4 {
			b.history = slices.Delete(b.history, i, i+1)
		}
	}
	return true
}

// oldest returns the oldest reading that is at most limit older than the last one.
func (b *baselines) oldest(limit time.Duration) Sample {
	for _, s := range b.history {
		if clock.Elapsed(s.Heard, b.last.Asked) <= limit {
			return s
		}
	}
	return b.last
}

// forNewRun returns the baselines with which the node's next run begins. If all servers restart while our VM is paused, only the last
// readings of their earlier runs can show the pause.
func (b *baselines) forNewRun(tolerance time.Duration) baselines {
	return baselines{last: b.last, tolerance: tolerance}
}

// restart forgets all but the last reading.
func (b *baselines) restart() {
	*b = baselines{upper: b.last, lower: b.last, last: b.last, history: []Sample{b.last}}
}

// shift moves all readings along with our clock, which was put forward.
func (b *baselines) shift(by time.Duration) {
	move := func(readings ...*Sample) {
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
