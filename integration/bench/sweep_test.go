package bench

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// plotEnv is the environment variable with the path to which BenchmarkSweep writes its plot.
const plotEnv = "REDLOCK_BENCH_PLOT"

var sweepRates = []int{100, 300, 1000, 2000, 3000, 5000, 7000, 10_000, 15_000, 20_000, 30_000, 50_000, 100_000}

// BenchmarkSweep measures the latency of Lock + Unlock against the offered load: an open loop at a
// round-trip time of 2 ms, with default settings. A variant drops out after the first rate that
// saturates it.
func BenchmarkSweep(b *testing.B) {
	const each = 750 * time.Millisecond
	d := distance{2}
	ls := append(variants(b, far(b, startNodes(b).URLs(), d), 64), etcdVariant(b, d)...)
	require.NotEmpty(b, ls, "%s matches no variant", onlyEnv)
	warmUp(b, ls, 64)
	curves := make([]curve, len(ls))
	for i, l := range ls {
		curves[i].name = l.name
	}

	for _, rate := range sweepRates {
		var left []locker
		for i, l := range ls {
			if !curves[i].isSaturated() {
				left = append(left, l)
			}
		}
		if len(left) == 0 {
			break
		}
		b.Run(fmt.Sprint("rate=", rate), func(b *testing.B) {
			rounds := roundsOr(b, 2)
			for i, r := range offerInTurns(b, left, rate, rounds, each) {
				c := &curves[indexOf(ls, left[i].name)]
				require.True(b, len(r.pairs) > 0 || len(c.points) > 0, "%s: all %d calls failed", c.name, r.failed)
				c.points = append(c.points, point{rate, r.p50(), r.p99(), r.failed, r.isSaturated(time.Duration(rounds) * each)})
			}
		})
	}

	printSweep(curves)
	if path := os.Getenv(plotEnv); path != "" && !b.Failed() {
		require.NotEmpty(b, curves[0].points, "no rate was measured")
		require.NoError(b, os.WriteFile(path, plot("Lock + Unlock at a round-trip time of 2 ms", curves), 0o644))
	}
}

// isSaturated returns whether more than 1 % of the pairs failed, or the backlog took a fifth longer
// than the time in which it was offered.
func (l latencies) isSaturated(offered time.Duration) bool {
	return 100*l.failed > len(l.pairs)+l.failed || l.elapsed > offered+offered/5
}

// curve is a variant's latency at rising rates.
type curve struct {
	name   string
	points []point
}

type point struct {
	rate      int
	p50, p99  time.Duration // of the pairs that succeeded; 0 if none did
	failed    int
	saturated bool
}

func (c curve) isSaturated() bool { return len(c.points) > 0 && c.points[len(c.points)-1].saturated }

// printSweep prints a row for each rate, and a column for each variant.
func printSweep(curves []curve) {
	header := []string{"calls/s; p50 / p99"}
	var longest []point
	for _, c := range curves {
		header = append(header, c.name)
		if len(c.points) > len(longest) {
			longest = c.points
		}
	}
	t := newTable(header...)
	for i, p := range longest {
		row := make([]any, 1+len(curves))
		row[0] = p.rate
		for k, c := range curves {
			if i < len(c.points) {
				row[1+k] = c.points[i]
			}
		}
		t.add(row...)
	}
	t.print()
}

func (p point) String() string {
	if p.saturated {
		return "saturated"
	}
	text := format(p.p50) + " / " + format(p.p99)
	if p.failed > 0 {
		text += fmt.Sprintf(", %d failed", p.failed)
	}
	return text
}
