//go:build linux

package presets

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/require"
)

// In these tests one of three nodes stays dead. The servers are called A, B and C, and "redlock
// init" has named them by their IP addresses.

// C dies, and B restarts empty. A has restarted long before, so the roster has it by the service's
// name for it.
func TestARestartBesideADeadNodeHealsHoweverTheServiceNamesTheServers(t *testing.T) {
	t.Parallel()
	same := func(urls []string) []string { return urls }
	reversed := func(urls []string) []string { return []string{urls[2], urls[1], urls[0]} }
	for name, c := range map[string]struct {
		// before and after give the service's list; after is nil if its process keeps running.
		before, after func([]string) []string
		inCI          bool
	}{
		"by name, a new process":       {harness.ByName, harness.ByName, true},
		"by name, a running process":   {before: harness.ByName},
		"by name, then by address":     {before: harness.ByName, after: same},
		"by address, then by name":     {before: same, after: harness.ByName},
		"by address, then reversed":    {before: same, after: reversed},
		"by address, a new process":    {before: same, after: same},
		"reversed, a running process":  {before: reversed},
		"reversed, then by their name": {before: reversed, after: harness.ByName},
	} {
		t.Run(name, func(t *testing.T) {
			if !c.inCI {
				long(t)
			}
			t.Parallel()
			f := newDeployment(t, harness.Standalone{Timing: brief.OrDefaults(), Nodes: 3})
			mustRun(t, nodesEnv(f.URLs), command(t), "init", "--yes")
			service := &harness.Locks{Clients: 1, URLs: c.before(f.URLs)}
			requireService(t, f.Site, service, func(w *harness.World) {
				require.NoError(t, w.Inject(harness.Step{Fault: harness.Find("restart-empty"), Nodes: []int{0}}))
				mustRun(t, nodesEnv(service.URLs), append([]string{command(t), "ready", "--wait=3m"}, strings.Fields(f.keyspaceFlags())...)...)
				if c.after != nil {
					require.NoError(t, w.Processes[0].Stop())
				}
				killForGood(w, 2)
				require.NoError(t, w.Inject(harness.Step{Fault: harness.Find("restart-empty"), Nodes: []int{1}}))
				if c.after != nil {
					require.NoError(t, service.Redeploy(0, c.after(f.URLs)))
				}
			})
		})
	}
}

// D has replaced C, which still runs. A dies. A forgotten cron job runs once with A, B and C, and
// then C is stopped.
func TestOneRunWithAnOldListBesideADeadNodeDoesNotStopTheService(t *testing.T) {
	t.Parallel()
	f := newDeployment(t, harness.Standalone{Timing: brief.OrDefaults(), Nodes: 3})
	old := newDeployment(t, harness.Standalone{Timing: f.Timing, Nodes: 1})
	c := old.server(0)
	old.URLs = slices.Concat(f.URLs[:2], old.URLs)
	old.found()
	service := &harness.Locks{Clients: 1, URLs: f.URLs}
	requireService(t, f.Site, service, func(w *harness.World) {
		w.Await("D votes", func() error { return service.AllVote(0) })
		killForGood(w, 0)
		out, err := old.run("--wait=2s", "forgotten", "--", "true").CombinedOutput()
		require.Error(t, err, "B alone has granted a lock: %s", out)
		c.Kill()
	})
}

// requireService plays the faults, and watches the service for more than two waits.
func requireService(t *testing.T, site *harness.Site, service *harness.Locks, faults func(*harness.World)) {
	summary := harness.Run(t, site, harness.Script(func(ctx context.Context, w *harness.World) {
		faults(w)
		harness.Sleep(ctx, 2*w.Recovery()+w.TTL/2)
	}), service, judge.Complete())
	require.NotContains(t, summary.String(), "not looked at  serves")
}

func killForGood(w *harness.World, node int) {
	_, err := w.Begin(harness.Step{Fault: harness.KillForGood, Nodes: []int{node}})
	require.NoError(w.T, err)
}
