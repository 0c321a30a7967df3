package releases

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// workloads are the flags of testdata/load.
var workloads = []string{"-callers=1", "-callers=8", "-callers=256", "-callers=64 -do", "-first"}

// BenchmarkAgainstRelease compares the uncontended throughput of this checkout with that of
// $RELEASE, by default the latest, on the same servers. An iteration is one turn for each. With
// RELEASE=checkout it shows the machine's noise.
func BenchmarkAgainstRelease(b *testing.B) {
	old := release{revision: cmp.Or(os.Getenv("RELEASE"), releases[len(releases)-1].revision)}
	for _, n := range []int{5, 1} {
		b.Run(fmt.Sprint("servers=", n), func(b *testing.B) {
			nodes := servers.Start(b, n, servers.WithProvider(servers.Processes)).URLs()
			theirs, ours := newLoad(b, nodes, old, "old:"), newLoad(b, nodes, checkout, "new:")
			for _, workload := range workloads {
				b.Run(strings.ReplaceAll(workload, "-", ""), func(b *testing.B) { compare(b, ours, theirs, strings.Fields(workload)) })
			}
		})
	}
}

// load runs a build of testdata/load, and returns its pairs per second.
type load func(b *testing.B, flags []string) float64

// newLoad prepares a key prefix for one build. Two builds cannot share one, because their formats
// may differ.
func newLoad(b *testing.B, nodes []string, r release, prefix string) load {
	program := r.program(b, "load")
	if slices.Contains(commandLine(b, r), "redlock init") {
		start(b, nodes, r.command(b), "init", "--yes", "--prefix", prefix).expect(0)
	}
	return func(b *testing.B, flags []string) (perSecond float64) {
		_, err := fmt.Sscan(start(b, nodes, program, append(flags, "-prefix", prefix)...).expect(0), &perSecond)
		require.NoError(b, err)
		return perSecond
	}
}

// compare reports our throughput as a multiple of theirs: the median and the range over the turns.
func compare(b *testing.B, ours, theirs load, flags []string) {
	var ratios []float64
	for b.Loop() {
		if len(ratios)%2 == 0 { // each goes first in every other turn
			ratios = append(ratios, ours(b, flags)/theirs(b, flags))
		} else {
			ratios = append(ratios, 1/theirs(b, flags)*ours(b, flags))
		}
	}
	slices.Sort(ratios)
	n := len(ratios)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric((ratios[(n-1)/2]+ratios[n/2])/2, "x")
	b.ReportMetric(ratios[0], "x-least")
	b.ReportMetric(ratios[n-1], "x-most")
}
