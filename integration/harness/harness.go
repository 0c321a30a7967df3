// Package harness tests the library on real servers while things break. A run has four parts, which
// can be combined freely:
//
//   - A [Topology] starts the servers.
//   - A [Schedule] injects faults. Each [Fault] says what it needs, what it may cost and how it
//     heals.
//   - A [Workload] uses locks meanwhile, and records a history.
//   - The checks of package judge read that history afterwards.
//
// Pools get WithNodeTimeout only where a preset asks for it, because the option also limits the
// wait for a node that the quorum needs.
//
// The combinations that we run are in integration/suites/presets.
package harness

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/internal/testkit/timing"
)

// Schedule decides which faults happen when.
type Schedule interface {
	// Play returns when all its faults are healed. If ctx ends, it heals them at once.
	Play(ctx context.Context, w *World)
}

// Workload is the clients of a run.
type Workload interface {
	Start(w *World)
	// Ready returns nil if every client has been served since that time, on the history's clock. It
	// does not block.
	Ready(since time.Duration) error
	// Stop ends the workload's goroutines. The harness then ends the processes and clients that are
	// left.
	Stop()
}

// Main prepares a test binary for runs. Call it first in TestMain: [Locks] starts the binary again
// for each client.
func Main() {
	logging.Disable() // unreachable servers are expected here
	worker.Main()
}

// Run plays the faults on the topology under the workload, and fails the test for each check that
// finds a violation.
func Run(t testing.TB, topology Topology, faults Schedule, workload Workload, checks []judge.Check, opts ...Option) *judge.Summary {
	t.Helper()
	return Judge(t, Record(t, topology, faults, workload, opts...), checks)
}

// Record is the first half of Run: it returns what happened, without a verdict. The servers run
// until the test ends.
func Record(t testing.TB, topology Topology, faults Schedule, workload Workload, opts ...Option) *judge.Evidence {
	t.Helper()
	w := NewWorld(t, topology, opts...)
	w.Workload = workload
	ctx, cancel := context.WithCancel(t.Context())
	var watching sync.WaitGroup // ends with ctx
	defer watching.Wait()
	defer cancel()
	watching.Go(func() { w.History.Client(judge.Harness).MeasureDelay(ctx) })
	watching.Go(func() { w.watchKeys(ctx) })

	// 1. Clients.
	workload.Start(w)

	// 2. Faults. If the schedule gives up, the history so far is judged all the same.
	aborted := concurrently(1, func(int) error {
		w.AwaitCalm()
		w.note(func(n *judge.Notes) { n.Began = w.History.Now() })
		faults.Play(ctx, w)
		if w.Notes().Aborted == "" { // otherwise servers may be dead for good
			w.awaitBack(Sleep)
		}
		return nil
	})

	// 3. The clients give everything back.
	w.note(func(n *judge.Notes) { n.Ended = w.History.Now() })
	w.stop()
	if aborted == nil {
		w.recordLeftovers()
	}
	cancel()
	watching.Wait()
	return w.evidence()
}

// Judge is the second half of Run. It logs the summary, and writes it to the run's directory.
func Judge(t testing.TB, e *judge.Evidence, checks []judge.Check) *judge.Summary {
	t.Helper()
	summary, err := e.Judge(checks)
	t.Log(summary)
	if err != nil {
		t.Error(err)
	}
	for _, v := range summary.Checks {
		switch {
		case v.IsLate():
			timing.Sensitive(t).Errorf("check %q has failed: %s", v.Name, v.Broken)
		case v.Broken != "":
			t.Errorf("check %q has failed", v.Name)
		}
	}
	return summary
}
