//go:build linux

package presets

import (
	"context"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
)

// The TTL is long enough for the check "tidy". To run a part: -run 'EveryTopology/cluster/payments'.
func TestEveryTopologyPassesEveryCheckUnderEachWorkload(t *testing.T) {
	long(t)
	timing := harness.Timing{TTL: 6 * time.Second, Guard: 6 * time.Second, Failover: 4 * time.Second}
	nemesis := harness.Random{Duration: 45 * time.Second, Pace: time.Second}
	for name, topology := range map[string]harness.Topology{
		"plain":      harness.Plain(timing),
		"replicated": harness.Replicated(timing),
		"containers": harness.Containers(timing),
		"sentinel":   harness.Sentinel{Timing: timing, Nodes: 3, MaxLag: 2 * time.Second, DownAfter: 1500 * time.Millisecond, Provider: servers.Processes},
		"cluster":    harness.Cluster{Timing: timing, Votes: 3, DownAfter: 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "containers" {
				needsContainers(t)
			} else {
				servers.NeedsProcesses(t)
			}
			opts := []harness.Option{harness.WithSeed(freshSeed()), harness.WithSlack(250 * time.Millisecond)} // three runs share the machine
			t.Run("locks", func(t *testing.T) {
				t.Parallel()
				harness.Run(t, topology, nemesis, &harness.Locks{Clients: 3, Workers: 3, Resources: 6}, judge.Complete(), opts...)
			})
			t.Run("contest", func(t *testing.T) {
				t.Parallel()
				harness.Run(t, topology, nemesis, new(harness.Contest), judge.Complete(), opts...)
			})
			t.Run("payments", func(t *testing.T) {
				t.Parallel()
				service := lightPayments(t, buildPayments)
				service.Proxied = true
				both := harness.Script(func(ctx context.Context, w *harness.World) {
					service.Faults(1, 1000).Play(ctx, w)
					nemesis.Play(ctx, w)
				})
				// The service records no history, so another client gives the checks of locks something to look at.
				workload := harness.Together(service, &harness.Locks{Clients: 1, Workers: 2, Resources: 2})
				harness.Run(t, topology, both, workload, append(judge.All(), service.Checks()...), opts...)
			})
		})
	}
}
