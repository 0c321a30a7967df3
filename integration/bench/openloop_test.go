package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// The calls per second of each variant. At the same time they get fewer, so that the machine is not
// busy: that would hide their differences.
const (
	rateInTurns  = 300
	rateTogether = 60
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

// BenchmarkOpenLoop measures the latency of Lock + Unlock on free resources, with default settings,
// for calls that arrive at random. The variants take turns for the p50, and run at the same time
// for the p99.
func BenchmarkOpenLoop(b *testing.B) {
	t := newTable("deployment", "variant", "p50", "p99", "p50 vs best redsync", "p99 vs best redsync", "failed")
	defer t.print()
	for _, d := range deployments {
		b.Run(d.String(), func(b *testing.B) {
			const turn, together = 500 * time.Millisecond, 6 * time.Second
			rounds, ls := roundsOr(b, 5), d.variants(b)
			warmUp(b, ls, 16)
			inTurns := offerInTurns(b, ls, rateInTurns, rounds, turn)
			atOnce := offerTogether(b, ls, rateTogether, time.Duration(rounds)*together)
			for i, l := range ls {
				require.NotEmpty(b, inTurns[i].pairs, "%s: all %d calls failed", l.name, inTurns[i].failed)
				var p50, p99 any
				if l.name == redlockName {
					p50, p99 = againstBest(b, ls, inTurns, "p50", latencies.p50), againstBest(b, ls, atOnce, "p99", latencies.p99)
				}
				t.add(d, l.name, inTurns[i].p50(), atOnce[i].p99(), p50, p99, inTurns[i].failed+atOnce[i].failed)
			}
			if d.etcd {
				// etcd starts only now, so that its heartbeats and disk writes disturb no other
				// variant.
				etcd := etcdVariant(b, d.distance)
				warmUp(b, etcd, 16)
				for _, r := range offerInTurns(b, etcd, rateInTurns, rounds, turn) {
					t.add(d, etcdName, r.p50(), nil, nil, nil, r.failed)
				}
			}
		})
	}
}

// variants sets the deployment up, and returns the variants that use Redis.
func (d deployment) variants(b *testing.B) []locker {
	var set *servers.Set
	if d.replicated {
		set = startReplicated(b, nodes)
	} else {
		set = startNodes(b)
	}
	// Twice the mean number of requests that are under way to a node (Little's law), and some for
	// clusters of arrivals.
	concurrent := int(2*(2*rateInTurns*d.distance.longest().Seconds())) + 18
	return variants(b, far(b, set.URLs(), d.distance), concurrent)
}

// againstBest reports a quantile of redlock as a multiple of the lowest of any redsync variant. It
// returns a cell that names the variant.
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
