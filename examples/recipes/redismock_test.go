package recipes

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/go-redis/redismock/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// refresh stands for a service's code that locks, and sends commands of its own.
func refresh(ctx context.Context, pool *redlock.Pool, cache redis.Cmdable) error {
	return pool.Do(ctx, "rates", func(ctx context.Context) error { return cache.Del(ctx, "rates").Err() }, redlock.WithMaxWait(0))
}

func TestAServiceKeepsRedismockForItsOwnCommands(t *testing.T) {
	ctx := t.Context()
	cache, mock := redismock.NewClientMock()
	nodes := redlocktest.Start(t, 1)
	pool, err := redlock.New(nodes.Clients(), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer pool.Close()

	mock.ExpectDel("rates").SetVal(1) // a free lock needs no expectation
	require.NoError(t, refresh(ctx, pool, cache))
	require.NoError(t, mock.ExpectationsWereMet())

	rival, err := pool.TryLock(ctx, "rates") // instead of ExpectSetNX(...).SetVal(false)
	require.NoError(t, err)
	require.ErrorIs(t, refresh(ctx, pool, cache), redlock.ErrHeld)
	require.NoError(t, rival.Unlock(ctx))

	nodes.Node(0).Stop() // instead of SetErr
	require.ErrorIs(t, refresh(ctx, pool, cache), redlock.ErrNoQuorum)
}

func TestAPoolRefusesTheClientsOfRedismock(t *testing.T) {
	plain, mock := redismock.NewClientMock()
	mock.ExpectPing().SetVal("PONG")
	plain.Options().Dialer = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("the mock's address is not this test's")
	}
	cluster, _ := redismock.NewClusterMock() // it has no address
	for _, c := range []redis.UniversalClient{plain, cluster, struct{ redis.UniversalClient }{plain}} {
		_, err := redlock.NewUniversal([]redis.UniversalClient{c})
		require.ErrorContains(t, err, "a mock of redismock")
		_, err = redlock.NewFunc([]redlock.ClientFunc{func(context.Context) (redis.UniversalClient, error) { return c, nil }})
		require.ErrorContains(t, err, "a mock of redismock")
	}
}
