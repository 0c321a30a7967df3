package bench

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFleetReconnect measures pools that connect to one server at the same instant, until each
// has made a pair: when they start, and after the server has closed their connections.
func BenchmarkFleetReconnect(b *testing.B) {
	t := newTable("set-up", "pools", "all have started", "all have reconnected", "with redsync",
		"server's CPU for a start", "for a reconnect", "with redsync")
	defer t.print()
	for _, s := range []setUp{{nodes: 1}, {nodes: 1, tls: true}} {
		for _, pools := range []int{100, 300, 1000} {
			b.Run(fmt.Sprint(s, ",pools=", pools), func(b *testing.B) {
				results := forEachLibrary(b, func(b *testing.B, library string) connectCosts {
					return measureConnects(b, s.start(b), library, pools)
				})
				own, peer := results[redlockName], results[redsyncName]
				t.add(s, pools, own.start.took, own.again.took, peer.again.took,
					own.start.server, own.again.server, peer.again.server)
			})
		}
	}
}

type connectCosts struct{ start, again burst }

// burst is what it costs that all pools make a pair at once.
type burst struct {
	took   time.Duration // until the last has
	server micros        // of processor time, for each pool
}

func measureConnects(b testing.TB, s site, library string, pools int) (c connectCosts) {
	f := s.open(b, library, pools)
	c.start = measureBurst(b, s, f, func() {})
	time.Sleep(time.Second) // a pool may back off from a connection that broke at once
	c.again = measureBurst(b, s, f, func() {
		kill := s.masters[0].Client().ClientKillByFilter(b.Context(), "TYPE", "normal")
		require.NoError(b, kill.Err())
	})
	return c
}

func measureBurst(b testing.TB, s site, f fleet, event func()) burst {
	before, began := workOf(b, s.masters...), time.Now()
	event()
	var done atomic.Int64
	f.atOnce(func(_ int, m member) {
		for ; time.Since(began) < setUpTimeout; time.Sleep(100 * time.Millisecond) {
			err := pair(m.wait, freeResources(1)[0])
			if err == nil {
				done.Add(1)
				return
			}
		}
	})
	took := time.Since(began)
	require.EqualValues(b, len(f), done.Load(), "pools that got a lock in %v", took)
	return burst{took, micros(workOf(b, s.masters...).each(before, float64(len(f))).micros)}
}
