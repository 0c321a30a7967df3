package recipes

import (
	"flag"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // a default: these tests mostly wait
	m.Run()
}

// newHosts returns the pools of three hosts that use the same nodes.
func newHosts(t *testing.T, opts ...redlock.Option) []*redlock.Pool {
	nodes := redlocktest.Start(t, 3)
	// This machine may run other tests.
	opts = append(opts, redlock.WithLogger(nil), redlock.WithNodeTimeout(5*time.Second))
	hosts := make([]*redlock.Pool, 3)
	for i := range hosts {
		pool, err := redlock.Open(nodes.URLs(), opts...)
		require.NoError(t, err)
		t.Cleanup(func() { pool.Close() })
		hosts[i] = pool
	}
	return hosts
}

// onAll calls f for all hosts at once, and waits. All must succeed.
func onAll(t *testing.T, hosts []*redlock.Pool, f func(pool *redlock.Pool) error) {
	var calls sync.WaitGroup
	for _, pool := range hosts {
		calls.Go(func() { assert.NoError(t, f(pool)) })
	}
	calls.Wait()
}
