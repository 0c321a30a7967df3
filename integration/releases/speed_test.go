package releases

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redlock/redlock/integration/databases"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// workloads are the flags of testdata/load.
var workloads = []string{
	"-callers=1",
	"-callers=8",
	"-callers=256",
	"-callers=64 -do",
	"-first",
	"-callers=1 -do -ctx=cancel",
	"-callers=64 -do -ctx=cancel",
	"-callers=64 -do -ctx=deadline",
	"-callers=8 -pay -ctx=cancel",
	"-held -ctx=cancel",
	"-held -do -ctx=cancel",
}

// heldTurns is enough for the size of the heap, which hardly varies.
const heldTurns = 2

// BenchmarkAgainstRelease compares the uncontended throughput of this checkout, and its heap for a
// held lock, with those of $RELEASE, by default the latest, on the same servers. An iteration is
// one turn for each. With RELEASE=checkout it shows the machine's noise.
//
// The metric x is the median of our figure divided by theirs, so more is better for throughput,
// and less for the heap. x-low and x-high are its confidence interval.
func BenchmarkAgainstRelease(b *testing.B) {
	old := release{revision: cmp.Or(os.Getenv("RELEASE"), releases[len(releases)-1].revision)}
	dbs := databases.Start(b)
	for _, n := range []int{5, 1} {
		b.Run(fmt.Sprint("servers=", n), func(b *testing.B) {
			nodes := servers.Start(b, n, servers.WithProvider(servers.Processes)).URLs()
			theirs, ours := newLoad(b, nodes, old, "old:"), newLoad(b, nodes, checkout, "new:")
			for _, workload := range workloads {
				b.Run(strings.ReplaceAll(workload, "-", ""), func(b *testing.B) {
					flags, unit, turns := strings.Fields(workload), "calls/s", math.MaxInt
					switch {
					case slices.Contains(flags, "-pay"):
						flags = append(flags, "-database", dbs.Postgres(b).DSN())
					case slices.Contains(flags, "-held"):
						unit, turns = "B/lock", heldTurns
					}
					compare(b, ours, theirs, flags, turns).report(b, unit)
				})
			}
		})
	}
}

// load runs a build of testdata/load, and returns the figure that it prints.
type load func(b *testing.B, flags []string) float64

// newLoad prepares a key prefix for one build. Two builds cannot share one, because their formats
// may differ.
func newLoad(b *testing.B, nodes []string, r release, prefix string) load {
	program := r.programIn(b, "examples/payments", "load", "main.go", "held.go", "pay.go") // that module has pgx
	start(b, nodes, r.command(b), "init", "--yes", "--prefix", prefix).expect(0)
	return func(b *testing.B, flags []string) (figure float64) {
		_, err := fmt.Sscan(start(b, nodes, program, append(flags, "-prefix", prefix)...).expect(0), &figure)
		require.NoError(b, err)
		return figure
	}
}

// comparison has an element in each slice for each turn.
type comparison struct{ ours, theirs, ratios []float64 }

// compare runs both builds in each iteration, up to maxTurns times.
func compare(b *testing.B, ours, theirs load, flags []string, maxTurns int) (c comparison) {
	for turn := 0; b.Loop(); turn++ {
		var our, their float64
		switch {
		case turn >= maxTurns:
			continue
		case turn%2 == 0: // each goes first in every other turn
			our, their = ours(b, flags), theirs(b, flags)
		default:
			their, our = theirs(b, flags), ours(b, flags)
		}
		c.ours, c.theirs, c.ratios = append(c.ours, our), append(c.theirs, their), append(c.ratios, our/their)
	}
	return c
}

func (c comparison) report(b *testing.B, unit string) {
	low, high := medianInterval(c.ratios)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(c.ours), "new-"+unit)
	b.ReportMetric(median(c.theirs), "old-"+unit)
	b.ReportMetric(median(c.ratios), "x")
	b.ReportMetric(low, "x-low")
	b.ReportMetric(high, "x-high")
}

func median(sample []float64) float64 {
	sorted, n := slices.Sorted(slices.Values(sample)), len(sample)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// medianInterval returns the sign test's 95 % confidence interval for the median, which assumes no
// distribution. Fewer than six values have none, and give their range.
func medianInterval(sample []float64) (low, high float64) {
	sorted, n := slices.Sorted(slices.Values(sample)), len(sample)
	// exactly is the probability that exactly k values are below the median, and atMost that at
	// most k are. In the latter case, sorted[k] is too high for a lower bound.
	exactly, atMost, outside := math.Pow(0.5, float64(n)), 0.0, 0
	for k := range n {
		if atMost += exactly; atMost > 0.025 {
			break
		}
		outside, exactly = k, exactly*float64(n-k)/float64(k+1)
	}
	return sorted[outside], sorted[n-1-outside]
}

func TestTheIntervalOfAMedianHasTheRanksOfTheSignTest(t *testing.T) {
	for n, want := range map[int][2]float64{1: {1, 1}, 6: {1, 6}, 10: {2, 9}, 15: {4, 12}, 100: {40, 61}} {
		var ranks []float64
		for rank := n; rank > 0; rank-- {
			ranks = append(ranks, float64(rank))
		}
		low, high := medianInterval(ranks)
		require.Equal(t, want, [2]float64{low, high}, "of %d values", n)
	}
}
