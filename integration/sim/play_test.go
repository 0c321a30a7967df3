package sim

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

// outcome is the result of one schedule.
type outcome struct {
	Seed  uint64
	Stats *Stats
	Found []Violation
}

// warmed says whether a first schedule was played. It does not count, because a process does some things only once, and these use random
// numbers, too.
var warmed bool

// play runs the schedule of a seed in a bubble.
func play(t *testing.T, seed uint64, tr *trace) outcome {
	if !warmed {
		warmed = true
		play(t, 0, nil)
	}
	o := outcome{Seed: seed, Stats: NewStats()}
	schedule := func(*testing.T) { o.Found = runCluster(seed, o.Stats, tr) }
	if seed < clusterSeeds {
		p := newPlan(seed)
		o.Stats.Classes[p.name()]++
		schedule = func(*testing.T) { o.Found = run(p, o.Stats, tr) }
	}
	cryptotest.SetGlobalRandom(t, seed) // tokens and the names in queues: their order decides now and then
	// A collection in the middle would be another source of chance.
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	synctest.Test(t, schedule)
	return o
}
