package cluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// clusters is how many run side by side. They mostly wait.
const clusters = 6

func TestEachFaultLeavesOneOwner(t *testing.T) {
	t.Parallel()
	play(t, kinds, []int{1, 3}, 1, time.Second)
}

// TestManyFaults is run by make cluster.
func TestManyFaults(t *testing.T) {
	if os.Getenv("FAULTS") == "" {
		t.Skip("takes minutes: run make cluster")
	}
	number := func(s string) int {
		n, err := strconv.Atoi(s)
		require.NoError(t, err, "FAULTS, VOTES and SEED are numbers")
		require.Positive(t, n, "FAULTS, VOTES and SEED")
		return n
	}
	var votes []int
	for v := range strings.FieldsSeq(cmp.Or(os.Getenv("VOTES"), "1 3")) {
		require.Contains(t, []string{"1", "3"}, v, "VOTES")
		votes = append(votes, number(v))
	}
	require.NotEmpty(t, votes, "VOTES")
	pattern, err := regexp.Compile(os.Getenv("KIND"))
	require.NoError(t, err, "KIND")
	var atomic bool
	t.Run("version", func(t *testing.T) {
		atomic = servers.StartCluster(t, servers.ClusterSpec{Shards: 1}).CanMigrateAtomically()
	})
	chosen := slices.DeleteFunc(slices.Clone(kinds), func(k kind) bool { return !pattern.MatchString(k.name) || k.atomic && !atomic })
	require.NotEmpty(t, chosen, "KIND matches no fault that this server has")

	seed := uint64(number(cmp.Or(os.Getenv("SEED"), "1")))
	var plan []kind
	for i := range number(os.Getenv("FAULTS")) {
		plan = append(plan, chosen[i%len(chosen)])
	}
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(plan), func(i, j int) { plan[i], plan[j] = plan[j], plan[i] })
	play(t, plan, slices.Compact(votes), seed, faultTimes().wait()*5/4) // some faults outlast the new master's wait
}

// play deals the faults out to the clusters, and prints a table for each number of votes.
func play(t *testing.T, plan []kind, votes []int, seed uint64, longest time.Duration) {
	servers.NeedsClusters(t)
	report := newReport(votes)
	t.Cleanup(func() {
		for _, v := range votes {
			report.print(os.Stdout, v)
		}
	})
	for i := range min(clusters, len(plan)) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			s := &scene{times: faultTimes(), t: t, random: rand.New(rand.NewPCG(seed, uint64(i))), longest: longest, report: report}
			s.Cluster = servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: s.nodeTimeout, Cuts: true})
			for _, v := range votes {
				s.addKeyspace(v, (i+int(seed))%v, i/2%3)
			}
			var own []kind
			for n := i; n < len(plan); n += clusters {
				own = append(own, plan[n])
			}
			s.play(own)
		})
	}
}
