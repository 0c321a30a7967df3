package telemetry

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

// poolNames is a process-wide recorder. It notes the names of go-redis' connection pools, which are
// a label of each of its metrics.
type poolNames struct {
	redis.OTelRecorder // for the other metrics

	mu   sync.Mutex
	seen map[string]bool
}

func (p *poolNames) note(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.seen[name] = true
}

func (p *poolNames) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.seen)
}

func (p *poolNames) RecordConnectionCreateTime(_ context.Context, _ time.Duration, c redis.ConnInfo) {
	p.note(c.PoolName())
}
func (p *poolNames) RegisterPool(name string, _ redis.Pooler)             { p.note(name) }
func (p *poolNames) RegisterPubSubPool(name string, _ redis.PubSubPooler) { p.note(name) }
func (p *poolNames) UnregisterPool(redis.Pooler)                          {}
func (p *poolNames) UnregisterPubSubPool(redis.PubSubPooler)              {}

func TestAPoolsConnectionsAddNoSeriesToTheMetricsOfGoRedis(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := &poolNames{OTelRecorder: goredis.Connection(new(redis.Options)).OTelRecorder, seen: map[string]bool{}}
		require.NotNil(t, names.OTelRecorder, "this go-redis does not take our recorder")
		nodes := fakepool.NewPeers(t, 3)
		clients := fakepool.NewClients(t, fakepool.ClientOptions(nodes))
		redis.SetOTelRecorder(names)
		defer redis.SetOTelRecorder(nil)
		ofTheService := names.count()
		require.NotZero(t, ofTheService, "the service's own clients are still recorded")

		pool, err := redlock.New(clients, redlock.WithLogger(nil))
		require.NoError(t, err)
		defer pool.Close()
		require.NoError(t, pool.Do(t.Context(), "a", func(ctx context.Context) error {
			// This call subscribes, and the pool looks each node up.
			_, err := pool.Lock(t.Context(), "a", redlock.WithMaxWait(time.Minute))
			require.ErrorIs(t, err, redlock.ErrHeld)
			nodes[0].Cut()
			_, err = pool.Inspect(ctx, "a")
			return err
		}))
		require.Equal(t, ofTheService, names.count())
	})
}
