package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

const (
	openLoopRate = 300              // calls per second, for each variant
	openLoopTime = 10 * time.Second // of a round
)

// deployment is a row of BenchmarkOpenLoop.
type deployment struct {
	distance   distance
	replicated bool
	etcd       bool // etcd's mutex is measured too
}

var deployments = []deployment{
	{distance: distance{0}, etcd: true},
	{distance: distance{2}, etcd: true},
	{distance: distance{20}, etcd: true},
	{distance: unequal},
	{distance: distance{2}, replicated: true},
}

func (d deployment) String() string {
	if d.replicated {
		return fmt.Sprint(d.distance, ",replicated")
	}
	return fmt.Sprint(d.distance, ",plain")
}

// BenchmarkOpenLoop measures the latency of Lock + Unlock on free resources, with default settings, for 300 calls a second that arrive at
// random. The variants of Redis run at the same time.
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
	concurrent := int(2*(2*openLoopRate*d.distance.longest().Seconds())) + 18
	ls := variants(b, far(b, set.URLs(), d.distance), concurrent)
	run := func(some []locker, length time.Duration) []latencies {
		warmUp(b, some, 16)
		return offerTogether(b, some, openLoopRate, length)
	}
	all := run(ls, time.Duration(roundsOr(b, 2))*openLoopTime)
	if d.etcd {
		// It starts afterwards, so that its heartbeats and disk writes disturb no other variant. No ratio needs its samples.
		etcd := etcdVariant(b, d.distance)
		ls, all = append(ls, etcd...), append(all, run(etcd, openLoopTime/4)...)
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
