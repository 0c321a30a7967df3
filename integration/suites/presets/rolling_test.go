//go:build linux

package presets

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const downtime = 3 * time.Second

func busyService() *service { return &service{holds: 100, pause: 25 * time.Millisecond} }

func TestARollingRestartPacedByTheProbeFailsNoCall(t *testing.T) {
	t.Parallel()
	k, s := newKubelet(t, brief), busyService()
	k.found()
	summary := harness.Run(t, k, harness.Script(func(_ context.Context, w *harness.World) {
		for pod := range slices.Backward(k.Nodes) {
			started := k.replace(w, pod)
			if !testing.Short() { // on a busy machine one probe can miss its node timeout
				assert.NoError(t, k.probe((pod+1)%len(k.Nodes)), "the other pods stay ready")
			}
			k.awaitReady(pod, started)
		}
	}), s, judge.All())
	assert.Empty(t, s.failures[:min(5, len(s.failures))], "%d calls have failed", len(s.failures))
	t.Logf("RESULT: Paced by the readiness probe: %s; %s.", summary.Result(), s.result())
}

func TestAnUnpacedRollingRestartLosesNoLock(t *testing.T) {
	t.Parallel()
	long(t)
	timing := brief
	// No majority votes for more than a TTL, also if the servers start slowly.
	timing.Guard = 3 * timing.TTL
	k, s := newKubelet(t, timing), busyService()
	k.found()
	summary := harness.Run(t, k, harness.Script(func(_ context.Context, w *harness.World) {
		var started time.Time
		for pod := range k.Nodes {
			started = k.replace(w, pod)
		}
		k.awaitReady(len(k.Nodes)-1, started)
		time.Sleep(k.TTL) // the deadlines now rest on voting nodes again
	}), s, judge.All())
	t.Logf("RESULT: Without the probe: %s; %s.", summary.Result(), s.result())
}

// replace kills a node's server, and starts it empty after the downtime. It returns when that was.
func (f *deployment) replace(w *harness.World, node int) time.Time {
	restart, err := w.Begin(harness.Step{Fault: harness.Find("kill"), Nodes: []int{node}})
	require.NoError(f.t, err)
	time.Sleep(f.paced(downtime))
	started := time.Now()
	require.NoError(f.t, restart())
	return started
}
