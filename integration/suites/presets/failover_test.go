//go:build linux

package presets

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// quickFailover makes failovers take seconds.
var quickFailover = harness.Timing{TTL: 6 * time.Second, Guard: 6 * time.Second, Failover: 4 * time.Second}

// failovers returns a drill on the topology that its faults need. With the default failover time,
// the servers have the settings that docs/setup.md asks for.
func failovers(timing harness.Timing, nodes int, provider servers.Provider, faults ...*harness.Fault) drill {
	maxLag, downAfter := 2*time.Second, 1500*time.Millisecond
	if timing.Failover == harness.Defaults.Failover {
		maxLag, downAfter = 10*time.Second, 5*time.Second
	}
	d := drill{Drill: harness.Drill{Faults: faults, MaxPause: time.Second}, slack: 250 * time.Millisecond}
	d.SwallowedDial = swallowedDial(provider)
	d.topology = harness.Standalone{Timing: timing, Nodes: nodes, Replicated: nodes, MaxLag: maxLag, Provider: provider}
	if slices.Contains(harness.SentinelFailovers, faults[0]) {
		d.topology = harness.Sentinel{Timing: timing, Nodes: nodes, MaxLag: maxLag, DownAfter: downAfter, Provider: provider}
	}
	return d
}

// swallowedDial returns go-redis's DialTimeout for containers. While one starts, Docker's proxy
// accepts connections that it cannot forward.
func swallowedDial(provider servers.Provider) time.Duration {
	if provider == servers.Containers {
		return 5 * time.Second
	}
	return 0
}

// withTTL sets a TTL that is long enough for the holder to keep its locks through a failover of the
// only node.
func withTTL(t harness.Timing, ttl time.Duration) harness.Timing {
	t.TTL, t.Guard = ttl, ttl
	return t
}

func TestFailoverNeverMakesTwoOwners(t *testing.T) {
	t.Parallel()
	provider := servers.Providers(t)[0]
	servers.Start(t, 1, servers.WithProvider(provider)).Server(0).NeedsMinReplicas(t)
	all := slices.Concat(harness.SentinelFailovers, harness.ManualFailovers)
	on := func(timing harness.Timing, nodes int, names ...string) drill {
		return failovers(timing, nodes, provider, named(all, names...)...)
	}
	drills := []drill{on(quickFailover, 1, "cut off"), on(quickFailover, 1, "replicas behind, replaced at once")}
	if !testing.Short() {
		for _, name := range []string{"killed", "frozen", "lock unknown to the replicas", "planned", "cut off, replaced at once", "promoted by hand", "there and back"} {
			drills = append(drills, on(quickFailover, 1, name))
		}
		quicker := withTTL(quickFailover, 4*time.Second)
		surviving := withTTL(quickFailover, 14*time.Second+swallowedDial(provider)*3/2)
		drills = append(drills, on(surviving, 1, "killed"),
			on(quicker, 3, "cut off"), on(quicker, 3, "planned", "killed"), on(quicker, 3, "frozen", "lock unknown to the replicas"),
			on(quicker, 3, "replicas behind, replaced at once", "promoted by hand"), on(quicker, 3, "there and back"))
	}
	runDrills(t, 3*runtime.NumCPU(), drills...)
}

func TestFailoversOfContainersMakeNoSecondOwner(t *testing.T) {
	t.Parallel()
	long(t)
	needsContainers(t)
	runDrills(t, 1, failovers(quickFailover, 1, servers.Containers, named(harness.SentinelFailovers, "killed", "cut off", "frozen")...))
}

// With REDLOCK_TEST_DEFAULTS=1 it has the default settings, and takes two minutes.
func TestAnOldMasterThatWakesMakesNoSecondOwner(t *testing.T) {
	t.Parallel()
	var drills []drill
	for _, f := range named(harness.ManualFailovers, "cut off, then frozen for long", "frozen for long, then cut off") {
		drills = append(drills, failovers(quickFailover.OrDefaults(), 1, servers.NeedsProcesses(t), f))
	}
	runDrills(t, 2, drills...)
}

// A contest that found no second owner here would prove nothing about the guard.
func TestAFailoverWithoutAGuardMakesTwoOwners(t *testing.T) {
	t.Parallel()
	long(t)
	d := failovers(harness.Timing{TTL: 6 * time.Second}, 1, "", named(harness.ManualFailovers, "replicas behind, replaced at once")...)
	require.Error(t, harness.Record(t, d.topology, &d.Drill, new(harness.Contest)).History.CheckExclusive())
}

func TestAnOnlyNodeKeepsItsLocksWhenItsMasterFreezes(t *testing.T) {
	t.Parallel()
	long(t)
	t.Log(freezeOnlyNodes(t, 4))
}

// freezeOnlyNodes fails n Sentinel groups over, each as the only node of a pool, and returns the
// figures as a sentence. The pools have no options, and the servers are set up as docs/setup.md
// advises.
func freezeOnlyNodes(t *testing.T, n int) string {
	const locksEach = 48
	topology := harness.Sentinel{Nodes: 1, MaxLag: 10 * time.Second, DownAfter: 5 * time.Second, Provider: servers.NeedsProcesses(t)}
	took, lost := make([]time.Duration, n), make([]uint64, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() {
			t.Run(fmt.Sprint("frozen master ", i), func(t *testing.T) {
				took[i], lost[i] = freezeOnlyNode(t, topology.Start(t).Nodes[0].(*harness.Group), locksEach)
			})
		})
	}
	running.Wait()
	var sum uint64
	for _, some := range lost {
		sum += some
	}
	return fmt.Sprintf("Set up as the manual advises, an only node lost %d of %d held locks when Sentinels replaced its frozen master in %s to %s",
		sum, n*locksEach, seconds(slices.Min(took)), seconds(slices.Max(took)))
}

// freezeOnlyNode freezes a master for good under locks of all ages. It returns how long the
// Sentinels took, and how many locks were lost by the time that the new master voted.
func freezeOnlyNode(t *testing.T, g *harness.Group, locks int) (took time.Duration, lost uint64) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	var dials, ofSentinels atomic.Int64
	options := g.FailoverOptions()
	dial := options.Dialer
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if dials.Add(1); slices.Contains(options.SentinelAddrs, addr) {
			ofSentinels.Add(1)
		}
		return dial(ctx, network, addr)
	}
	client := redlock.NewFailoverClient(options)
	defer client.Close()
	pool, err := redlock.New([]*redis.Client{client}, redlock.WithLogger(nil))
	require.NoError(t, err)
	defer pool.Close()
	for i := range locks {
		l, err := pool.Lock(ctx, fmt.Sprint("held-", i))
		require.NoError(t, err)
		defer l.Unlock(ctx)
		time.Sleep(harness.Defaults.TTL / 3 / time.Duration(locks))
	}

	old, began := g.Server(), time.Now()
	dials.Store(0)
	ofSentinels.Store(0)
	old.Freeze()
	defer old.Thaw()
	require.NoError(t, g.Replace(old))
	took = time.Since(began)
	_, err = pool.Lock(ctx, "new")
	require.NoError(t, err, "the new master grants no lock")
	lost = pool.Stats().Lost
	t.Logf("the failover took %s and lost %d of %d locks; %d dials, %d of them to Sentinels, until the next lock after %s",
		seconds(took), lost, locks, dials.Load(), ofSentinels.Load(), seconds(time.Since(began)))
	if took <= 8*time.Second { // it takes far longer if the Sentinels have to repeat their election
		assert.Zero(timing.Sensitive(t), lost, "held locks were lost")
	}
	return took, lost
}

// TestManyFailovers is run by make failover.
func TestManyFailovers(t *testing.T) {
	n := number(t, "FAILOVERS", 0)
	if n == 0 {
		t.Skip("takes minutes: run make failover")
	}
	plan := cycle(slices.Concat(harness.SentinelFailovers, harness.ManualFailovers), n)
	provider := servers.Providers(t)[0]
	var drills []drill
	for _, nodes := range []int{1, 3} {
		for _, kinds := range [][]*harness.Fault{harness.SentinelFailovers, harness.ManualFailovers} {
			for some := range slices.Chunk(slices.DeleteFunc(slices.Clone(plan), func(f *harness.Fault) bool { return !slices.Contains(kinds, f) }), 4) {
				timing := harness.Defaults
				if nodes == 1 && len(drills)%2 == 1 {
					timing = withTTL(timing, 45*time.Second+swallowedDial(provider)*3/2)
				}
				drills = append(drills, failovers(timing, nodes, provider, some...))
			}
		}
	}
	frozen := freezeOnlyNodes(t, 4)
	all := runDrills(t, 6*runtime.NumCPU(), drills...)
	var lastWrite time.Duration
	for _, w := range all.worst {
		lastWrite = max(lastWrite, w.OldWrote)
	}
	t.Logf("RESULT: %s. An old master's last write came at most %s after the promotion, with `min-replicas-max-lag 10`. %s.",
		all.result(t), seconds(lastWrite), frozen)
}
