package bench

import (
	"fmt"
	"testing"

	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// BenchmarkBadNodes compares a pool with one hung and one refusing node with a healthy pool in the
// same run.
func BenchmarkBadNodes(b *testing.B) {
	set := startNodes(b)
	_, healthy := newRedlock(b, set.URLs())
	urls := set.URLs()
	hung := servers.Proxy(b, set.Server(0).Addr())
	hung.BlackHole(true)
	refused := servers.Proxy(b, set.Server(1).Addr())
	require.NoError(b, refused.Refuse(true))
	urls[0], urls[1] = "redis://"+hung.Addr(), "redis://"+refused.Addr()
	_, bad := newRedlock(b, urls)
	healthy.name, bad.name = "healthy", "two bad"
	ls := []locker{healthy, bad}

	t := newTable("callers", "nodes", "pairs/s", "Lock p50", "Lock p99", "p99 vs healthy", "failed")
	for _, callers := range []int{8, 64, 256} {
		all := sideBySide(b, ls, callers)
		for i, s := range all {
			t.add(callers, ls[i].name, median(s, perSec), median(s, p50), median(s, p99), times(ratio(s, all[0], p99)), failures(s))
		}
		b.ReportMetric(ratio(all[1], all[0], p99), fmt.Sprintf("p99_of_healthy_%d", callers))
	}
	t.print()
}
