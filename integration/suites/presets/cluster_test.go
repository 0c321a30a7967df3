//go:build linux

package presets

import (
	"cmp"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// clusterOf returns a cluster whose failovers take seconds, or one with the defaults of the library
// and of Redis if REDLOCK_TEST_DEFAULTS is set.
func clusterOf(votes int) harness.Cluster {
	timing := harness.Timing{TTL: 5 * time.Second, Guard: 5 * time.Second, Failover: 3 * time.Second}.OrDefaults()
	c := harness.Cluster{Timing: timing, Votes: votes, DownAfter: 1500 * time.Millisecond}
	switch {
	case timing == harness.Defaults:
		c.DownAfter = 15 * time.Second
	case testing.Short(): // a busy machine must cause no failover
		c.DownAfter = 3 * time.Second
	}
	return c
}

// onClusters deals the faults out to so many clusters.
func onClusters(clusters, votes int, seed uint64, longest time.Duration, faults []*harness.Fault) []drill {
	drills := make([]drill, min(clusters, len(faults)))
	for i, f := range faults {
		d := &drills[i%clusters]
		d.topology, d.seed, d.slack = clusterOf(votes), seed, 500*time.Millisecond
		d.Faults, d.Longest, d.MaxPause = append(d.Faults, f), longest, 3*time.Second
	}
	return drills
}

func TestEachFaultOfAClusterLeavesOneOwner(t *testing.T) {
	t.Parallel()
	clusters, one, three := min(3*runtime.NumCPU()/2, 6), harness.ClusterFaults, harness.ClusterFaults
	if testing.Short() {
		clusters, one, three = 1, named(one, "TAKEOVER, master cut off", "migration abandoned"), named(three, "master killed", "master flushed")
	}
	runDrills(t, 2*clusters, slices.Concat(onClusters(clusters, 1, 1, time.Second, one), onClusters(clusters, 3, 1, time.Second, three))...)
}

// TestManyClusterFaults is run by make cluster.
func TestManyClusterFaults(t *testing.T) {
	n, seed := number(t, "FAULTS", 0), uint64(number(t, "SEED", 1))
	if n == 0 {
		t.Skip("takes minutes: run make cluster")
	}
	pattern, err := regexp.Compile(os.Getenv("KIND"))
	require.NoError(t, err, "KIND")
	var kinds []*harness.Fault
	t.Run("version", func(t *testing.T) {
		node := clusterOf(1).Start(t).Nodes[0]
		kinds = slices.DeleteFunc(slices.Clone(harness.ClusterFaults), func(f *harness.Fault) bool {
			return !pattern.MatchString(f.Name) || f.Needs != nil && !f.Needs(node)
		})
	})
	servers.NeedsClusters(t)
	require.NotEmpty(t, kinds, "KIND matches no fault that this server has")
	plan := cycle(kinds, n)
	rand.New(rand.NewPCG(seed, 0)).Shuffle(n, func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })

	var drills []drill
	for text := range strings.FieldsSeq(cmp.Or(os.Getenv("VOTES"), "1 3")) {
		votes := map[string]int{"1": 1, "3": 3}[text]
		require.NotZero(t, votes, "VOTES are 1 or 3")
		// Some faults outlast the new master's wait.
		drills = append(drills, onClusters(5, votes, seed, clusterOf(votes).Wait()*5/4, plan)...)
	}
	require.NotEmpty(t, drills, "VOTES")
	t.Logf("RESULT: %s.", runDrills(t, len(drills), drills...).result(t))
}
