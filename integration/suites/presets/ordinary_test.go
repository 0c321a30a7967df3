//go:build linux

package presets

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

const ms = time.Millisecond

// event is a fault of the first node or of all.
type event struct {
	*harness.Fault
	nodes []int // nil: all
}

func onOne(f *harness.Fault) event { return event{f, []int{0}} }
func onAll(f *harness.Fault) event { return event{f, nil} }

// A server's clock may be set back once in each wait, so each round begins with one such step and
// lasts longer than a wait. Replicas restart before the password is rotated. The first round is
// CI's share.
var ordinaryRounds = [][]event{{
	onOne(harness.SetClockBack(time.Second)), onAll(harness.Backup), onAll(harness.Stall(330 * ms)), onOne(harness.RestartReplica),
	onOne(harness.RestartClusterReplica), onAll(harness.FlushScript), onAll(harness.Stall(280 * ms)), onAll(harness.RotatePassword),
}, {
	onAll(harness.SetClockBack(time.Second)), onAll(harness.Snapshot), onOne(harness.Stall(330 * ms)), onAll(harness.KillClients),
	onAll(harness.Stall(400 * ms)), onAll(harness.ResetStats), onOne(harness.Stall(2 * time.Second)), onAll(harness.Stall(time.Second)),
}, {
	onOne(harness.SetClockBack(50 * ms)), onAll(harness.RewriteAOF), onOne(harness.ListKeys), onAll(harness.Backup),
	onAll(harness.Stall(2 * time.Second)), onOne(harness.KillClients), onAll(harness.Stall(300 * ms)), onAll(harness.ListKeys),
}, {
	onAll(harness.SetClockBack(50 * ms)), onOne(harness.Backup), onAll(harness.ResetStats), onAll(harness.Stall(360 * ms)),
	onOne(harness.Stall(time.Second)), onAll(harness.RotatePassword), onOne(harness.FlushScript), onAll(harness.Stall(600 * ms)),
}}

// ordinarySite is a topology with default settings, and what happens to it at the end of the day.
type ordinarySite struct {
	name       string
	topology   harness.Topology
	bestEffort bool
	evening    harness.Script // may be nil
}

func ordinarySites() []ordinarySite {
	options := []servers.Option{harness.WithAccount(), servers.WithClock(), servers.WithAOF(),
		servers.WithArgs("--appendfsync", "everysec", "--repl-diskless-sync-delay", "0")}
	one := harness.Standalone{Timing: harness.Defaults, Nodes: 1, Provider: servers.Processes, Options: options}
	shared, replicated, three := one, one, one
	shared.Fresh = true
	replicated.Replicated, replicated.Replicas, replicated.MaxLag = 1, 1, 10*time.Second
	three.Nodes = 3
	cluster := harness.Cluster{Timing: harness.Defaults, Votes: 3, Direct: true,
		Options: append(slices.Clone(options), servers.WithArgs("--cluster-require-full-coverage", "no"))}
	return []ordinarySite{
		{name: "one server", topology: one},
		{name: "best effort", topology: shared, bestEffort: true},
		{name: "replicated", topology: replicated},
		{name: "three servers", topology: three, evening: besideADeadNode},
		{name: "cluster", topology: cluster, evening: besideADeadMaster},
	}
}

// TestAnOrdinaryDayCostsNoLock is run by make ordinary. Otherwise it plays the first round in a
// hurry, on three of the sites.
func TestAnOrdinaryDayCostsNoLock(t *testing.T) {
	t.Parallel()
	sites, rounds, round := ordinarySites(), ordinaryRounds, harness.Defaults.Wait()+10*time.Second
	whole := os.Getenv("ORDINARY") != ""
	if !whole {
		sites, rounds, round = sites[1:4], rounds[:1], 12*time.Second
	}
	servers.NeedsProcesses(t)
	if _, err := exec.LookPath("redis-cli"); err != nil {
		skipWithout(t, "redis-cli")
	}
	command(t)

	results := make([]ordinaryResult, len(sites))
	var running sync.WaitGroup // they mostly wait, so -parallel does not limit them
	for i, site := range sites {
		running.Go(func() {
			t.Run(site.name, func(t *testing.T) {
				results[i] = site.play(t, func(ctx context.Context, w *harness.World) {
					for _, events := range rounds {
						playRound(ctx, w, round, events...)
					}
					if whole && site.evening != nil {
						site.evening(ctx, w)
					}
				})
			})
		})
	}
	running.Wait()
	results = slices.DeleteFunc(results, func(r ordinaryResult) bool { return r.site == "" })
	t.Log(ordinaryTable(results))
	if whole && len(results) == len(sites) {
		t.Logf("RESULT: %s.", ordinarySentence(results, t.Failed()))
	}
}

// play runs the day on the site, and judges our clients.
func (s ordinarySite) play(t *testing.T, day harness.Script) ordinaryResult {
	var opts []harness.Option
	if out := *soak.out; out != "" {
		opts = append(opts, harness.WithOutput(filepath.Join(out, s.name)))
	}
	workload := &harness.Everyday{Command: command(t), BestEffort: s.bestEffort}
	ours, theirs := harness.Record(t, s.topology, day, workload, opts...).Split(harness.Redsync)
	checks := judge.Ordinary()
	if s.bestEffort {
		checks = append(checks, judge.NoWorseThan(theirs))
	}
	summary := harness.Judge(t, ours, checks)
	return ordinaryResult{s.name, summary.Faults, ours.Cost(), theirs.Cost()}
}

// playRound spreads the events that suit the site over a time. After each, all callers have to be
// served.
func playRound(ctx context.Context, w *harness.World, d time.Duration, events ...event) {
	events = slices.DeleteFunc(slices.Clone(events), func(e event) bool { return !e.Suits(w.Site) })
	for _, e := range events {
		next := time.Now().Add(d / time.Duration(len(events)))
		require.NoError(w.T, w.Inject(harness.Step{Fault: e.Fault, Nodes: e.nodes}))
		w.AwaitCalm()
		harness.Sleep(ctx, time.Until(next))
	}
}

// besideADeadNode goes on without the last of three nodes, for longer than a TTL. Now each of the
// others is needed.
func besideADeadNode(ctx context.Context, w *harness.World) {
	killForGood(w, 2)
	living := []int{0, 1}
	playRound(ctx, w, 2*w.TTL, event{harness.Backup, living}, onOne(harness.SetClockBack(50*ms)), onOne(harness.Stall(330*ms)),
		event{harness.KillClients, living}, event{harness.FlushScript, living}, onOne(harness.Stall(2*time.Second)))
}

// besideADeadMaster loses a master that nobody removes from the cluster and, once its successor
// votes, a zone.
func besideADeadMaster(ctx context.Context, w *harness.World) {
	require.NoError(w.T, w.Inject(harness.Step{Fault: harness.RetireMaster, Nodes: []int{0}}))
	mustRun(w.T, nodesEnv(w.URLs), command(w.T), "ready", "--wait=3m")
	harness.Sleep(ctx, 5*time.Second) // running pools see the vote, too
	require.NoError(w.T, w.Inject(harness.Step{Fault: harness.LoseZone, Nodes: []int{1}}))
	harness.Sleep(ctx, w.Failover)
}
