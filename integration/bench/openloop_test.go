package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// openLoopRate is the number of calls per second, of all pools together.
const openLoopRate = 300

// deployment is a row of BenchmarkOpenLoop.
type deployment struct {
	distance   distance
	pools      int
	replicated bool
	etcd       bool // etcd's mutex is measured too
	rounds     int
}

var deployments = []deployment{
	{distance: distance{0}, pools: 1, etcd: true, rounds: 5},
	{distance: distance{2}, pools: 1, etcd: true, rounds: 9},
	{distance: distance{20}, pools: 1, etcd: true, rounds: 8},
	{distance: distance{160}, pools: 1, etcd: true, rounds: 2},
	{distance: unequal, pools: 1, rounds: 3},
	{distance: distance{2}, pools: 50, etcd: true, rounds: 5},
	{distance: distance{2}, pools: 1, replicated: true, rounds: 5},
	{distance: distance{20}, pools: 50, replicated: true, rounds: 5},
}

func (d deployment) String() string {
	kind := "plain"
	if d.replicated {
		kind = "replicated"
	}
	return fmt.Sprintf("%v,pools=%d,%s", d.distance, d.pools, kind)
}

// BenchmarkOpenLoop measures the latency of Lock + Unlock on free resources, with default settings, for 300 calls a second that arrive at
// random.
func BenchmarkOpenLoop(b *testing.B) {
	details := newTable("deployment", "variant", "p50", "p99", "pairs", "failed")
	summary := newTable("deployment", "redlock p50", "p99", "p50 vs best redsync", "p99 vs best redsync", "failed")
	for _, d := range deployments {
		b.Run(d.String(), func(b *testing.B) {
			ls, all := d.measure(b)
			if len(ls) == 0 {
				b.Skipf("%s matches no variant of this row", onlyEnv)
			}
			for i, r := range all {
				require.NotEmpty(b, r.pairs, "%s: all %d calls failed", ls[i].name, r.failed)
				details.add(d, ls[i].name, r.p50(), r.p99(), len(r.pairs), r.failed)
			}
			if us := indexOf(ls, redlockName); us >= 0 {
				ours := all[us]
				summary.add(d, ours.p50(), ours.p99(), againstBest(b, ls, all, "p50", latencies.p50),
					againstBest(b, ls, all, "p99", latencies.p99), ours.failed)
			}
		})
	}
	details.print()
	summary.print()
}

// measure sets the deployment up, and returns its variants and their results.
func (d deployment) measure(b *testing.B) ([]locker, []latencies) {
	var set *servers.Set
	if d.replicated {
		set = startReplicated(b, nodes)
	} else {
		set = startNodes(b)
	}
	// Twice the mean number of a pool's requests that are under way to a node (Little's law), and some for clusters of arrivals.
	concurrent := int(2*(2*openLoopRate*d.distance.longest().Seconds())+16)/d.pools + 2
	ls := variants(b, far(b, set.URLs(), d.distance), d.pools, concurrent)
	each := max(500*time.Millisecond, 8*d.distance.longest()) // most pairs find others under way
	rounds := roundsOr(b, d.rounds)
	run := func(some []locker, rounds int) []latencies {
		warmUp(b, some, max(d.pools, 16))
		return openLoop(b, some, openLoopRate, rounds, each)
	}
	all := run(ls, rounds)
	if d.etcd {
		// It starts afterwards, so that its heartbeats and disk writes disturb no other variant. No ratio needs its samples.
		etcd := etcdVariant(b, d.distance, d.pools)
		ls, all = append(ls, etcd...), append(all, run(etcd, (rounds+2)/3)...)
	}
	return ls, all
}

// againstBest reports a quantile of redlock as a multiple of the lowest of any redsync variant. It returns a cell that names the variant.
func againstBest(b *testing.B, ls []locker, all []latencies, name string, of func(latencies) time.Duration) any {
	best := -1
	for i, l := range ls {
		if l.isRedsync() && (best < 0 || of(all[i]) < of(all[best])) {
			best = i
		}
	}
	if best < 0 {
		return nil
	}
	r := float64(of(all[indexOf(ls, redlockName)])) / float64(of(all[best]))
	b.ReportMetric(r, name+"_of_best_redsync")
	return fmt.Sprintf("%s (%s)", format(times(r)), ls[best].name[len(redsyncName)+1:])
}
