package bench

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// BenchmarkShards measures how much processor time a pair of Lock and Unlock takes on the busiest
// master of a cluster without replicas. A master runs commands on one core, so that time limits the
// cluster. One caller shows the cost without batching. Pools batch separately, so several prefixes
// are also measured with 64 callers for each.
func BenchmarkShards(b *testing.B) {
	t := newTable("shards", "votes", "key prefixes", "callers", "busiest master, CPU per pair", "all masters",
		"pairs/s at half a core", "measured pairs/s", "failed")
	defer t.print()
	for _, shards := range []int{1, 3, 6} {
		b.Run(fmt.Sprint("shards=", shards), func(b *testing.B) {
			cluster := servers.StartCluster(b, servers.ClusterSpec{Shards: shards})
			for _, l := range layoutsOn(shards) {
				b.Run(l.String(), func(b *testing.B) {
					partitions := l.open(b, cluster)
					measure(partitions, 64, 100*time.Millisecond) // warm up
					for _, callers := range slices.Compact([]int{1, 64, 64 * l.prefixes}) {
						s, busiest, all := measureMasters(b, cluster, partitions, callers)
						b.ReportMetric(busiest, fmt.Sprint("us/pair@", callers))
						t.add(shards, l.votes, l.prefixes, callers, fmt.Sprintf("%.1f us", busiest), fmt.Sprintf("%.1f us", all),
							0.5e6/busiest, s.perSec, s.failed)
					}
				})
			}
		})
	}
}

// layout is how locks are spread over a cluster.
type layout struct{ votes, prefixes int }

func (l layout) String() string { return fmt.Sprintf("votes=%d,prefixes=%d", l.votes, l.prefixes) }

// layoutsOn returns, for one vote and for three, one prefix and as many as give each shard a vote.
func layoutsOn(shards int) (all []layout) {
	for _, votes := range []int{1, 3} {
		if votes <= shards {
			all = append(all, layout{votes, 1}, layout{votes, shards / votes})
		}
	}
	return slices.Compact(all)
}

// open returns a locker that spreads resources over a pool for each prefix. No two of their votes
// are on one master.
func (l layout) open(b testing.TB, cluster *servers.Cluster) locker {
	var pools []lockFunc
	var taken []*servers.Member
	for i := 0; len(pools) < l.prefixes; i++ {
		require.Less(b, i, 1000, "no prefix lands on the free shards")
		prefix, masters := fmt.Sprintf("%d-%d-%d:", l.votes, l.prefixes, i), slices.Clone(taken)
		for vote := range l.votes {
			if m := cluster.Master(protocol.SlotOf(protocol.Keyspace(prefix), vote, l.votes).Number); !slices.Contains(masters, m) {
				masters = append(masters, m)
			}
		}
		if len(masters) == len(taken)+l.votes {
			pools, taken = append(pools, ours(openOnCluster(b, cluster, prefix, l.votes).Lock).lock), masters
		}
	}
	return locker{l.String(), func(ctx context.Context, resource string) (func() error, error) {
		return pools[crc32.ChecksumIEEE([]byte(resource))%uint32(len(pools))](ctx, resource)
	}}
}

// openOnCluster returns a pool with a new keyspace, in which all slots vote.
func openOnCluster(b testing.TB, cluster *servers.Cluster, prefix string, votes int) *redlock.Pool {
	redlocktest.InitUniversal(b, prefix, votes, cluster.NewClient())
	p := openPool(b, []string{cluster.URL(votes)}, redlock.WithKeyPrefix(prefix))
	awaitAllNodes(b, p)
	return p
}

// measureMasters is measure, with the microseconds of processor time that a pair takes on the
// busiest master and on all together.
func measureMasters(b testing.TB, cluster *servers.Cluster, l locker, callers int) (s sample, busiest, all float64) {
	masters := cluster.All()
	before := make([]float64, len(masters))
	for i, m := range masters {
		before[i] = workOf(b, m.Server).micros
	}
	s = measure(l, callers, time.Duration(roundsOr(b, 3))*250*time.Millisecond)
	require.Positive(b, s.pairs, "all %d calls failed", s.failed)
	for i, m := range masters {
		each := (workOf(b, m.Server).micros - before[i]) / float64(s.pairs)
		busiest, all = max(busiest, each), all+each
	}
	return s, busiest, all
}
