package bench

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	// upkeepPeriod is the longest interval of a pool's periodic work, with default settings.
	upkeepPeriod = 10 * time.Second
	// idleLimit is how long a pool stays connected without a call.
	idleLimit = time.Minute
)

// BenchmarkFleetUpkeep measures what a connected pool costs a server between its calls. redsync
// sends nothing then. One server is enough, because a pool treats all its nodes alike.
func BenchmarkFleetUpkeep(b *testing.B) {
	t := newTable("set-up", "pools", "server's CPU/s", "bytes/s", "dials/min",
		"pools for half a core", "cores for 10 000")
	defer t.print()
	for _, s := range []setUp{
		{nodes: 1},
		{nodes: 1, tls: true},
		{nodes: 1, bestEffort: true, tls: true, replica: true},
	} {
		for _, pools := range []int{100, 1000} {
			b.Run(fmt.Sprint(s, ",pools=", pools), func(b *testing.B) {
				u := measureUpkeep(b, s.start(b), pools)
				b.ReportMetric(u.server.bytes, "bytes/s_by_INFO")
				b.ReportMetric(u.clientCores, "client_cores")
				share := u.server.micros / 1e6 // of a core
				t.add(s, pools, micros(u.server.micros), u.bytes, decimal(60*u.dials),
					100*math.Floor(0.5/share/100), decimal(10_000*share))
			})
		}
	}
}

type upkeep struct {
	server       serverWork // for each pool and second
	bytes, dials float64    // likewise
	clientCores  float64    // of all pools and the relay
}

func measureUpkeep(b testing.TB, s site, pools int) (u upkeep) {
	// 1. What the server does without pools.
	const baseline = 3 * time.Second
	before := workOf(b, s.masters...)
	time.Sleep(baseline)
	alone := workOf(b, s.masters...).each(before, baseline.Seconds())

	// 2. Spread the pools over a period, so that the load is even.
	var wire traffic
	s.urls = wire.through(b, s.urls)
	opened := time.Now()
	s.open(b, redlockName, pools).connect(b, upkeepPeriod)

	// 3. Watch them.
	before, began := workOf(b, s.masters...), time.Now()
	wire.bytes.Store(0)
	wire.dials.Store(0)
	u.clientCores = cores(2 * upkeepPeriod)
	after, seconds, n := workOf(b, s.masters...), time.Since(began).Seconds(), float64(pools)
	u.server = after.each(before, seconds).each(alone, n)
	u.bytes, u.dials = float64(wire.bytes.Load())/seconds/n, float64(wire.dials.Load())/seconds/n
	require.Less(b, time.Since(opened), idleLimit, "the first pools have disconnected")
	return u
}
