package bench

import (
	"context"
	"os"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const (
	defaultTTL = 30 * time.Second // redlock's; the peers get the same
	shortTTL   = 9 * time.Second

	// setUpTimeout bounds each step that prepares a measurement.
	setUpTimeout = 30 * time.Second

	// onlyEnv is the environment variable with a regular expression. Only variants whose names match it are compared.
	onlyEnv = "REDLOCK_BENCH_ONLY"

	redlockName = "redlock"
)

// lockFunc takes a lock. Its unlock uses the same context.
type lockFunc func(ctx context.Context, resource string) (unlock func() error, err error)

// locker is one variant in a comparison.
type locker struct {
	name string
	lock lockFunc
}

// variants returns redlock with default settings and the four variants of redsync, as far as onlyEnv selects them. Each has that many
// clients, which take the calls in turn. Each client is connected, and prepared for that many concurrent calls.
func variants(b testing.TB, urls []string, clients, concurrent int) []locker {
	peers := redsyncVariants(b, urls, clients, concurrent) // first: their many new connections could make a pool's requests time out
	if !selected(b, redlockName) {
		return peers
	}
	pools := several(b, clients, func() lockFunc {
		p := openPool(b, urls)
		awaitAllNodes(b, p)
		return ours(p.Lock).lock
	})
	return append([]locker{inTurn(redlockName, pools)}, peers...)
}

// selected returns whether onlyEnv lets the variant take part.
func selected(b testing.TB, name string) bool {
	match, err := regexp.MatchString(os.Getenv(onlyEnv), name)
	require.NoError(b, err, onlyEnv)
	return match
}

// several opens n clients, five at a time. All at once, they would overload the machine that they share with the servers.
func several[T any](b testing.TB, n int, open func() T) []T {
	all := make([]T, n)
	for some := range slices.Chunk(all, 5) {
		var wg sync.WaitGroup
		for i := range some {
			wg.Go(func() { some[i] = open() })
		}
		wg.Wait()
		if b.Failed() {
			b.FailNow()
		}
	}
	return all
}

// inTurn returns a locker that spreads the calls evenly over clients.
func inTurn(name string, clients []lockFunc) locker {
	if len(clients) == 1 {
		return locker{name, clients[0]}
	}
	var calls atomic.Uint64
	return locker{name, func(ctx context.Context, resource string) (func() error, error) {
		return clients[calls.Add(1)%uint64(len(clients))](ctx, resource)
	}}
}

// indexOf returns the position of the variant with that name, or -1.
func indexOf(ls []locker, name string) int {
	return slices.IndexFunc(ls, func(l locker) bool { return l.name == name })
}

// openPool returns a pool that is ready. It is closed with the benchmark.
func openPool(b testing.TB, urls []string, opts ...redlock.Option) *redlock.Pool {
	p, err := redlock.Open(urls, opts...)
	require.NoError(b, err)
	b.Cleanup(func() { _ = p.Close() })
	ctx, cancel := context.WithTimeout(context.Background(), setUpTimeout)
	defer cancel()
	require.NoError(b, p.Ready(ctx))
	return p
}

// awaitAllNodes returns once every node votes. Ready waits only for a quorum.
func awaitAllNodes(b testing.TB, p *redlock.Pool) {
	require.Eventually(b, func() bool {
		return !slices.ContainsFunc(p.Stats().Nodes, func(n redlock.NodeStats) bool { return !n.Connected || !n.Votes })
	}, setUpTimeout, 10*time.Millisecond, "a node does not vote")
}

// newRedlock returns a ready pool whose TTL and restart guard are shortTTL, so that short benchmarks include renewals.
func newRedlock(b testing.TB, urls []string, opts ...redlock.Option) (*redlock.Pool, locker) {
	short := []redlock.Option{redlock.WithTTL(shortTTL), redlock.WithRestartGuard(shortTTL), redlock.WithFailover(0)}
	p := openPool(b, urls, append(short, opts...)...)
	return p, ours(p.Lock)
}

// ours locks by a method of a pool, such as Lock or TryLock.
func ours(lock func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error)) locker {
	return locker{redlockName, func(ctx context.Context, resource string) (func() error, error) {
		l, err := lock(ctx, resource)
		if err != nil {
			return nil, err
		}
		return func() error { return l.Unlock(ctx) }, nil
	}}
}
