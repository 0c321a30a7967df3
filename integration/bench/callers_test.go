package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/bsm/redislock"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
)

// BenchmarkCallers measures the throughput of Lock + Unlock on loopback, at saturation, and that of
// TryLock + Unlock and of Do. On five servers the settings are the defaults. On one they are those
// of WithBestEffort, and bsm/redislock takes part.
func BenchmarkCallers(b *testing.B) {
	t := newTable("servers", "callers", "variant", "pairs/s", "Lock's throughput", "Do's throughput", "least", "most",
		"allocations", "Lock p50", "Lock p99", "failed")
	defer t.print()
	for _, n := range []int{nodes, 1} {
		for _, callers := range []int{1, 8, 64, 256} {
			b.Run(fmt.Sprintf("servers=%d,callers=%d", n, callers), func(b *testing.B) {
				ls := variantsOn(b, n, callers)
				all, lock, do := sideBySide(b, ls, callers), indexOf(ls, redlockName), indexOf(ls, doName)
				for i, s := range all {
					var locks, dos, least, most any
					if lock >= 0 && i != lock {
						locks = times(ratio(all[lock], s, perSec))
					}
					if do >= 0 && i != do {
						rs := ratios(all[do], s, perSec)
						dos, least, most = times(ratio(all[do], s, perSec)), times(slices.Min(rs)), times(slices.Max(rs))
					}
					t.add(n, callers, ls[i].name, median(s, perSec), locks, dos, least, most,
						median(s, allocations), median(s, p50), median(s, p99), failures(s))
				}
			})
		}
	}
}

const (
	tryLockName   = "redlock, TryLock"
	doName        = "redlock, Do"
	redislockName = "bsm/redislock"
)

// variantsOn starts n servers, and returns the variants that onlyEnv selects. On one server
// FailFast is left out, for it has no node to skip.
func variantsOn(b testing.TB, n, concurrent int) []locker {
	set := servers.Start(b, n)
	urls := set.URLs()
	// The peers come first: their many new connections could make a pool's requests time out.
	peers := redsyncVariants(b, urls, concurrent)
	var opts []redlock.Option
	if n == 1 {
		client := redislock.New(openGoRedis(b, urls[0], concurrent))
		peers = append(slices.DeleteFunc(peers, locker.failsFast), locker{redislockName, func(ctx context.Context, resource string) (func() error, error) {
			l, err := client.Obtain(ctx, resource, defaultTTL, nil)
			return func() error { return l.Release(ctx) }, err
		}})
		opts = append(opts, redlock.WithBestEffort())
	} else {
		redlocktest.Init(b, set.Clients()...)
	}
	p := openPool(b, urls, opts...)
	awaitAllNodes(b, p)
	ls := append([]locker{ours(p.Lock), {tryLockName, ours(p.TryLock).lock}, {doName, asPayment(p)}}, peers...)
	return slices.DeleteFunc(ls, func(l locker) bool { return !selected(b, l.name) })
}

// asPayment calls Do with the options of the README's payment. The call includes the unlock, and so
// do its times.
func asPayment(p *redlock.Pool) lockFunc {
	return func(ctx context.Context, resource string) (func() error, error) {
		return func() error { return nil }, p.Do(ctx, resource, func(context.Context) error { return nil },
			redlock.WithMaxWait(2*time.Second), redlock.WithMaxHold(10*time.Second))
	}
}
