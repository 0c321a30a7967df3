package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/bsm/redislock"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
)

// BenchmarkCallers measures the throughput of Lock + Unlock on loopback, at saturation. On five
// servers the settings are the defaults. On one they are those of WithBestEffort, and bsm/redislock
// takes part.
func BenchmarkCallers(b *testing.B) {
	t := newTable("servers", "callers", "variant", "pairs/s", "redlock's throughput", "least", "most", "Lock p50", "Lock p99", "failed")
	defer t.print()
	for _, n := range []int{nodes, 1} {
		for _, callers := range []int{1, 8, 64, 256} {
			b.Run(fmt.Sprintf("servers=%d,callers=%d", n, callers), func(b *testing.B) {
				var ls []locker
				if n == 1 {
					ls = variantsOnOneServer(b, callers)
				} else {
					ls = variants(b, startNodes(b).URLs(), callers)
				}
				all, us := sideBySide(b, ls, callers), indexOf(ls, redlockName)
				for i, s := range all {
					var gain, least, most any
					if us >= 0 && i != us {
						rs := ratios(all[us], s, perSec)
						gain, least, most = times(ratio(all[us], s, perSec)), times(slices.Min(rs)), times(slices.Max(rs))
					}
					t.add(n, callers, ls[i].name, median(s, perSec), gain, least, most, median(s, p50), median(s, p99), failures(s))
				}
			})
		}
	}
}

const redislockName = "bsm/redislock"

// variantsOnOneServer starts a server, and returns the variants that onlyEnv selects. FailFast is
// left out, for it has no node to skip.
func variantsOnOneServer(b testing.TB, concurrent int) []locker {
	urls := servers.Start(b, 1).URLs()
	ls := slices.DeleteFunc(redsyncVariants(b, urls, concurrent), locker.failsFast)
	if selected(b, redislockName) {
		client := redislock.New(openGoRedis(b, urls[0], concurrent))
		ls = append(ls, locker{redislockName, func(ctx context.Context, resource string) (func() error, error) {
			l, err := client.Obtain(ctx, resource, defaultTTL, nil)
			return func() error { return l.Release(ctx) }, err
		}})
	}
	if selected(b, redlockName) {
		ls = slices.Insert(ls, 0, ours(openPool(b, urls, redlock.WithBestEffort()).Lock))
	}
	return ls
}
