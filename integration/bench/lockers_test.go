package bench

import (
	"context"
	"os"
	"regexp"
	"slices"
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

	// onlyEnv is the environment variable with a regular expression. Only variants whose names
	// match it are compared.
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

// variants returns redlock with default settings and the four variants of redsync, as far as
// onlyEnv selects them. Each is connected, and prepared for that many concurrent calls.
func variants(b testing.TB, urls []string, concurrent int) []locker {
	// The peers come first: their many new connections could make a pool's requests time out.
	peers := redsyncVariants(b, urls, concurrent)
	if !selected(b, redlockName) {
		return peers
	}
	p := openPool(b, urls)
	awaitAllNodes(b, p)
	return append([]locker{ours(p.Lock)}, peers...)
}

// selected returns whether onlyEnv lets the variant take part.
func selected(b testing.TB, name string) bool {
	match, err := regexp.MatchString(os.Getenv(onlyEnv), name)
	require.NoError(b, err, onlyEnv)
	return match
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

// newRedlock returns a ready pool whose TTL and restart guard are shortTTL, so that short
// benchmarks include renewals.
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
