package harness

import (
	"math/rand/v2"
	"time"
)

// onProcesses calls f for each of a step's processes.
func (w *World) onProcesses(s Step, f func(*Process) error) error {
	return concurrently(len(s.Processes), func(i int) error { return f(w.Processes[s.Processes[i]]) })
}

func freezeClient(w *World, s Step) (func() error, error) {
	return func() error { return w.onProcesses(s, (*Process).Thaw) }, w.onProcesses(s, (*Process).Freeze)
}

func killClient(w *World, s Step) (func() error, error) {
	return func() error { return w.onProcesses(s, (*Process).Start) }, w.onProcesses(s, (*Process).Kill)
}

// starveClient lets a process run only for some milliseconds at a time, as under a CPU quota.
func starveClient(w *World, s Step) (func() error, error) {
	return pulses(s, 10*time.Millisecond, 90*time.Millisecond,
		func(i int, _ *rand.Rand) error {
			if i%2 == 0 {
				return w.onProcesses(s, (*Process).Freeze)
			}
			return w.onProcesses(s, (*Process).Thaw)
		},
		func() error { return w.onProcesses(s, (*Process).Thaw) })
}
