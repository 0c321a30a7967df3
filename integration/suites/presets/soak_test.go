//go:build linux

package presets

import (
	"cmp"
	"context"
	"flag"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// soak has the flags of TestSoak.
var soak = struct {
	out, judge, provider, library, faults *string
	duration, pace, ttl, nodeTimeout      *time.Duration
	clients, workers, resources           *int
	seed                                  *uint64
	replicas                              *bool
}{
	out:         flag.String("out", "", "run the soak, and keep its histories and summary in this directory"),
	judge:       flag.String("judge", "", "do not run: judge the histories that an earlier run left in this directory"),
	provider:    flag.String("provider", "processes", "processes or containers"),
	library:     flag.String("lock", "redlock", "redlock or redsync"),
	faults:      flag.String("faults", "all", "all, or names of faults with commas between"),
	duration:    flag.Duration("duration", 2*time.Minute, "for how long things are broken"),
	pace:        flag.Duration("pace", time.Second, "between two faults on average"),
	ttl:         flag.Duration("ttl", 1500*time.Millisecond, "TTL of the locks; the restart guard is as long"),
	nodeTimeout: flag.Duration("node-timeout", 0, "of the clients; 0: the library's default"),
	clients:     flag.Int("clients", 4, "client processes"),
	workers:     flag.Int("workers", 6, "goroutines in each that lock"),
	resources:   flag.Int("resources", 12, "resources that they contend for"),
	seed:        flag.Uint64("seed", 1, "decides what is broken when; 0: by the clock"),
	replicas:    flag.Bool("replicas", true, "three of the five nodes have replicas, and fail over"),
}

// TestSoak is run by make soak.
func TestSoak(t *testing.T) {
	if *soak.judge != "" {
		evidence, err := judge.Load(*soak.judge)
		require.NoError(t, err)
		harness.Judge(t, evidence, judge.Complete())
		return
	}
	if *soak.out == "" {
		t.Skip("takes minutes: run make soak")
	}
	defer func() { assert.False(t, t.Skipped(), "the soak was asked for, but cannot run here") }()
	timing := harness.Timing{TTL: *soak.ttl, Guard: *soak.ttl, NodeTimeout: *soak.nodeTimeout}
	topology := harness.Plain(timing)
	if *soak.replicas {
		topology = harness.Replicated(timing)
	}
	topology.Provider, topology.Fresh = servers.Provider(*soak.provider), true
	locks := &harness.Locks{Library: worker.Library(*soak.library), Clients: *soak.clients, Workers: *soak.workers, Resources: *soak.resources}
	require.Contains(t, []worker.Library{worker.Redlock, worker.Redsync}, locks.Library, "-lock")
	faults := harness.Random{Duration: *soak.duration, Pace: *soak.pace}
	if *soak.faults != "all" {
		faults.Only = strings.Split(*soak.faults, ",")
	}

	t.Log("the output is in", *soak.out)
	summary := harness.Run(t, topology, attended(faults, locks), locks, judge.Complete(),
		harness.WithOutput(*soak.out), harness.WithSeed(cmp.Or(*soak.seed, uint64(time.Now().UnixNano()))))
	t.Logf("RESULT: There was %s, with %d fenced writes and %d failovers. Running processes reported losses at most %v after the deadline.",
		summary.Result(), summary.Writes, summary.Failovers, summary.MaxLate.Round(time.Millisecond))
}

// attended returns a schedule that logs its progress. Ctrl-C ends it early, and the run is judged
// all the same.
func attended(faults harness.Schedule, locks *harness.Locks) harness.Script {
	return func(ctx context.Context, w *harness.World) {
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		var logging sync.WaitGroup // ends with ctx
		defer logging.Wait()
		defer stop()
		logging.Go(func() {
			for began := time.Now(); harness.Sleep(ctx, 10*time.Second); {
				t := locks.Tally()
				w.T.Logf("%8v: %d acquired, %d failed, %d lost, %d writes, %d refused; %d kinds of fault",
					time.Since(began).Round(time.Second), t.Acquired, t.Failed, t.Lost, t.Writes, t.Refused, len(w.Notes().Effects))
			}
		})
		faults.Play(ctx, w)
	}
}

func TestRandomFaultsBreakNoPromise(t *testing.T) {
	t.Parallel()
	harness.Run(t, harness.Replicated(brief), harness.Random{Duration: 25 * time.Second, Pace: 600 * time.Millisecond},
		&harness.Locks{Clients: 3, Workers: 3, Resources: 6}, judge.Complete(), harness.WithSeed(freshSeed()))
}

// Starting a container takes seconds, and longer on a busy machine. With this TTL, a key that stays
// is seen before it expires.
func TestRandomFaultsOfFiveContainersBreakNoPromise(t *testing.T) {
	t.Parallel()
	needsContainers(t)
	timing := harness.Timing{TTL: 6 * time.Second, Guard: 6 * time.Second, NodeTimeout: time.Second}
	harness.Run(t, harness.Containers(timing), harness.Random{Duration: 15 * time.Second, Pace: time.Second},
		&harness.Locks{Clients: 2, Workers: 3, Resources: 4}, judge.Complete(), harness.WithSeed(freshSeed()))
}

// The soak has no Sentinels and no cluster. Here the faults break no link of a client, and take no
// majority. The TTL is long enough for the check "tidy".
func TestRandomFaultsOfOtherTopologiesBreakNoPromise(t *testing.T) {
	long(t)
	servers.NeedsProcesses(t)
	timing := harness.Timing{TTL: 6 * time.Second, Guard: 6 * time.Second, Failover: 4 * time.Second}
	for name, topology := range map[string]harness.Topology{
		"sentinel": harness.Sentinel{Timing: timing, Nodes: 3, MaxLag: 2 * time.Second, DownAfter: 1500 * time.Millisecond, Provider: servers.Processes},
		"cluster":  harness.Cluster{Timing: timing, Votes: 3, DownAfter: 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			harness.Run(t, topology, harness.Random{Duration: 45 * time.Second, Pace: time.Second}, &harness.Locks{Clients: 3, Workers: 3, Resources: 6},
				judge.Complete(), harness.WithSeed(freshSeed()), harness.WithSlack(250*time.Millisecond))
		})
	}
}

// The random faults above end before a deadline.
func TestASilentMajorityCostsHoldersTheirLocks(t *testing.T) {
	t.Parallel()
	silence := harness.Step{Fault: harness.Find("freeze-majority"), Nodes: []int{0, 1, 2}, For: 2 * brief.TTL}
	summary := harness.Run(t, harness.Plain(brief), harness.InOrder(silence), new(harness.Contest), judge.Complete())
	require.Contains(t, summary.String(), "kept    told")
}

// freshSeed returns a new seed for each run, but always the same under -short: a change must not be
// refused for what it did not cause.
func freshSeed() uint64 {
	if testing.Short() {
		return 1
	}
	return uint64(time.Now().UnixNano())
}

// A run that found nothing wrong with this lock would prove nothing about any other.
func TestALockThatKeepsNoPromiseIsConvictedOfAll(t *testing.T) {
	t.Parallel()
	topology := harness.Standalone{Timing: harness.Timing{TTL: time.Second}, Nodes: 5}
	locks := &harness.Locks{Library: worker.Broken, Clients: 3, Workers: 6, Resources: 2}
	enough := harness.Calm{Duration: time.Minute, Until: func() bool { return locks.Tally().Writes > 2000 }}
	summary, err := harness.Record(t, topology, enough, locks, harness.WithSlack(20*time.Millisecond)).Judge(judge.All())
	require.NoError(t, err)
	require.False(t, summary.Kept)
	for _, name := range []string{"exclusive", "fences", "store", "honest", "clean"} {
		require.Contains(t, summary.String(), "BROKEN  "+name)
	}
}
