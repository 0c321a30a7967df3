package telemetry

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestRedisotelSeesYourCommandsButNotThoseOfLocks(t *testing.T) {
	spans := tracetest.NewSpanRecorder()
	clients := redlocktest.Start(t, 3).Clients()
	for _, c := range clients {
		require.NoError(t, redisotel.InstrumentTracing(c, redisotel.WithTracerProvider(trace.NewTracerProvider(trace.WithSpanProcessor(spans)))))
	}
	// The node timeout is long, so that a busy machine does not matter.
	pool, err := redlock.New(clients, redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	require.NoError(t, pool.Do(bg, "a", func(context.Context) error { return nil }))
	require.NoError(t, pool.Close())
	require.Empty(t, spans.Ended())
	require.Zero(t, clients[0].PoolStats().TotalConns, "nor does it count our connections")

	require.NoError(t, clients[0].Ping(bg).Err())
	require.NotEmpty(t, spans.Ended())
}
