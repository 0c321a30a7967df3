package releases

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// BenchmarkAgainstRelease compares uncontended Lock and Unlock, and Do, of this checkout and of $RELEASE, by default the latest, on the same
// five servers. An iteration is one turn for each. With RELEASE=checkout it shows the machine's noise.
func BenchmarkAgainstRelease(b *testing.B) {
	old := release{revision: cmp.Or(os.Getenv("RELEASE"), releases[len(releases)-1].revision)}
	programs := []string{old.program(b, "load"), checkout.program(b, "load")}
	nodes := servers.Start(b, 5, servers.WithProvider(servers.Processes)).URLs()
	prefix := func(i int) string { return fmt.Sprintf("lck%d:", i) } // a keyspace each, for their formats may differ
	for i, r := range []release{old, checkout} {
		if slices.Contains(commandLine(b, r), "redlock init") {
			start(b, nodes, r.command(b), "init", "--yes", "--prefix", prefix(i)).expect(0)
		}
	}

	order := []int{0, 1}
	measure := func(flags ...string) (perSecond, p50 [2]float64) {
		for _, i := range order {
			out := start(b, nodes, programs[i], append(flags, "-prefix", prefix(i))...).expect(0)
			_, err := fmt.Sscan(out, &perSecond[i], &p50[i])
			require.NoError(b, err)
		}
		return perSecond, p50
	}
	var throughput, ofDo, latency, ofFirst []float64
	for b.Loop() {
		perSecond, _ := measure("-callers", "64")
		calls, _ := measure("-callers", "64", "-do")
		ofDo = append(ofDo, calls[1]/calls[0])
		_, first := measure("-first")
		ofFirst = append(ofFirst, first[1]/first[0])
		_, p50 := measure("-callers", "1")
		fmt.Printf("checkout / %s: 64 callers %.0f / %.0f pairs/s, one caller's p50 %.0f / %.0f µs\n", old.revision, perSecond[1], perSecond[0], p50[1], p50[0])
		throughput, latency = append(throughput, perSecond[1]/perSecond[0]), append(latency, p50[1]/p50[0])
		slices.Reverse(order)
	}
	printRatios("throughput (higher is better)", throughput)
	printRatios("throughput of Do", ofDo)
	printRatios("p50 (lower is better)", latency)
	printRatios("p50 of a new pool's first pair", ofFirst)
	b.ReportMetric(0, "ns/op")
}

func printRatios(of string, ratios []float64) {
	slices.Sort(ratios)
	n := len(ratios)
	fmt.Printf("%s: median ratio %.3f, from %.3f to %.3f in %d turns\n", of, (ratios[(n-1)/2]+ratios[n/2])/2, ratios[0], ratios[n-1], n)
}
