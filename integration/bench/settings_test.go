package bench

import (
	"context"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// The effects of the servers' settings: these benchmarks give the figures of
// docs/performance.md#memory and docs/internals/benchmarks.md#server-settings.

var stateKey = protocol.Keyspace("lock:").State()

// BenchmarkPersistence measures Lock + Unlock on servers without persistence, and with an
// append-only file that is flushed each second or at every write. All five share one disk, so the
// load on it is higher than on separate machines.
func BenchmarkPersistence(b *testing.B) {
	var ls []locker
	for _, mode := range []struct {
		name string
		opts []servers.Option
	}{
		{"none", nil},
		{"everysec", []servers.Option{servers.WithAOF(), servers.WithArgs("--appendfsync", "everysec")}},
		{"always", []servers.Option{servers.WithAOF(), servers.WithArgs("--appendfsync", "always")}},
	} {
		_, l := newRedlock(b, startNodes(b, mode.opts...).URLs())
		l.name = mode.name
		ls = append(ls, l)
	}
	t := newTable("callers", "persistence", "pairs/s", "vs none", "Lock p50", "Lock p99", "failed")
	for _, callers := range []int{1, 64, 256} {
		all := sideBySide(b, ls, callers)
		for i, s := range all {
			t.add(callers, ls[i].name, median(s, perSec), times(ratio(s, all[0], perSec)), median(s, p50), median(s, p99), failures(s))
		}
		b.ReportMetric(ratio(all[1], all[0], perSec), fmt.Sprintf("x_everysec_%d", callers))
		b.ReportMetric(ratio(all[2], all[0], perSec), fmt.Sprintf("x_always_%d", callers))
	}
	t.print()
}

// BenchmarkServerMemory measures how much memory a server uses for us.
func BenchmarkServerMemory(b *testing.B) {
	set := servers.Start(b, 1)
	redlocktest.Init(b, set.Clients()...)
	p, _ := newRedlock(b, set.URLs())
	ctx := context.Background()
	c := set.Server(0).Client()
	used := func(key string) int64 {
		n, err := c.MemoryUsage(ctx, key, 0).Result()
		if err != redis.Nil {
			require.NoError(b, err)
		}
		return n
	}
	for _, n := range []int{1, 10, 100, 1000, 10_000, 20_000} {
		for i := range n {
			l, err := p.Lock(ctx, fmt.Sprint("r", i))
			require.NoError(b, err)
			require.NoError(b, l.Unlock(ctx))
		}
		fmt.Printf("%d resources: %d counters, %d bytes, %s\n", n, c.HLen(ctx, stateKey).Val(), used(stateKey),
			c.ObjectEncoding(ctx, stateKey).Val())
	}
	_, err := p.Lock(ctx, "account:42")
	require.NoError(b, err)
	fmt.Printf("a lock on account:42 with the default label: %d bytes\n", used("lock:account:42"))
}
