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

// warmUp makes the schedules after it repeatable. A process does some things only once, and these
// use random numbers, too.
func warmUp(t *testing.T) { play(t, 32, nil) }

// play runs the schedule of a seed in a bubble.
func play(t *testing.T, seed uint64, tr *trace) outcome {
	o := outcome{Seed: seed, Stats: NewStats()}
	p := newPlan(seed)
	o.Stats.Classes[p.name()]++
	// This is for tokens and the names in queues: their order decides now and then.
	cryptotest.SetGlobalRandom(t, seed)
	// A collection in the middle would be another source of chance.
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	synctest.Test(t, func(*testing.T) { o.Found = run(p, o.Stats, tr) })
	return o
}
