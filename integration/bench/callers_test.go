package bench

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkCallers measures the throughput of Lock + Unlock on loopback, at saturation, with default settings.
func BenchmarkCallers(b *testing.B) {
	t := newTable("callers", "variant", "pairs/s", "redlock's throughput", "Lock p50", "Lock p99", "allocations per pair", "failed")
	defer t.print()
	for _, callers := range []int{1, 8, 64, 256} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			ls := variants(b, startNodes(b).URLs(), 1, callers)
			all := sideBySide(b, ls, callers)
			us := indexOf(ls, redlockName)
			for i, s := range all {
				var gain any
				if i == us {
					b.ReportMetric(median(s, allocs), "allocs/pair")
				} else if us >= 0 {
					r := ratio(all[us], s, perSec)
					gain = times(r)
					b.ReportMetric(r, "x_"+strings.Join(strings.Fields(ls[i].name)[1:], "_"))
				}
				t.add(callers, ls[i].name, median(s, perSec), gain, median(s, p50), median(s, p99), median(s, allocs), failures(s))
			}
		})
	}
}
