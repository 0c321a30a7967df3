package redlocktest_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inVirtualTime runs a test in a bubble for each kind of server. open returns a new pool.
func inVirtualTime(t *testing.T, test func(t *testing.T, open func() *redlock.Pool)) {
	run := func(name string, start func(*testing.T) []*redis.Client, opts ...redlock.Option) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				clients := start(t)
				test(t, func() *redlock.Pool { return openPool(t, clients, opts...) })
			})
		})
	}
	run("best effort", func(t *testing.T) []*redis.Client {
		return inMemory(t, 1, func(m *miniredis.Miniredis) { m.ClockTTL(true) })
	}, redlock.WithBestEffort())
	run("InitMiniredis", func(t *testing.T) []*redis.Client {
		return inMemory(t, 3, redlocktest.InitMiniredis)
	})
	run("Start", func(t *testing.T) []*redis.Client { return redlocktest.Start(t, 1).Clients() })
}

// inMemory returns the clients of n miniredis servers without listeners.
func inMemory(t *testing.T, n int, prepare func(*miniredis.Miniredis)) (clients []*redis.Client) {
	for i := range n {
		m := miniredis.NewMiniRedis()
		prepare(m)
		t.Cleanup(m.Close)
		client := redis.NewClient(&redis.Options{
			Addr:   fmt.Sprint("127.0.0.1:", i+1),
			Dialer: func(context.Context, string, string) (net.Conn, error) { return m.Dial() },
		})
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return clients
}

func openPool(t *testing.T, clients []*redis.Client, opts ...redlock.Option) *redlock.Pool {
	pool, err := redlock.New(clients, opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	return pool
}

func TestInVirtualTimeOnlyARenewedLockOutlivesItsTTL(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, open func() *redlock.Pool) {
		ctx, pool, rival := t.Context(), open(), open()
		renewed, err := pool.TryLock(ctx, "renewed")
		require.NoError(t, err)
		_, err = pool.TryLock(ctx, "leased", redlock.WithLease(30*time.Second))
		require.NoError(t, err)

		time.Sleep(time.Minute)
		_, err = rival.TryLock(ctx, "renewed")
		require.ErrorIs(t, err, redlock.ErrHeld)
		_, err = rival.TryLock(ctx, "leased")
		require.NoError(t, err)
		require.NoError(t, renewed.Unlock(ctx))
	})
}

func TestInVirtualTimeKeysExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mini := inMemory(t, 1, redlocktest.InitMiniredis)
		for _, client := range append(mini, redlocktest.Start(t, 1).Clients()...) {
			require.NoError(t, client.Set(t.Context(), "k", "v", time.Hour).Err())
			time.Sleep(time.Hour - time.Millisecond)
			require.NoError(t, client.Get(t.Context(), "k").Err())
			time.Sleep(2 * time.Millisecond)
			require.ErrorIs(t, client.Get(t.Context(), "k").Err(), redis.Nil)
		}
	})
}

func TestInVirtualTimeAReleaseWakesAnotherPool(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, open func() *redlock.Pool) {
		ctx := soon(t)
		first, err := open().TryLock(ctx, "k")
		require.NoError(t, err)
		release := time.Now().Add(4321 * time.Millisecond) // after a ping of the subscription
		time.AfterFunc(time.Until(release), func() { _ = first.Unlock(ctx) })
		_, err = open().Lock(ctx, "k")
		require.NoError(t, err)
		require.WithinDuration(t, release, time.Now(), 5*time.Millisecond)
	})
}

// The long names make pipelines that the server cannot take in one read.
func TestInVirtualTimeManyLocksAreTakenAndInspected(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, open func() *redlock.Pool) {
		ctx, pool := soon(t), open()
		var callers sync.WaitGroup
		for i := range 40 {
			callers.Go(func() {
				_, err := pool.TryLock(ctx, fmt.Sprint(strings.Repeat("k", 500), i))
				assert.NoError(t, err)
			})
		}
		callers.Wait()
		held := 0
		for _, err := range pool.Holdings(ctx, "*") {
			require.NoError(t, err)
			held++
		}
		require.Equal(t, 40, held)
		_, err := pool.Inspect(ctx, "k")
		require.NoError(t, err)
		_, err = pool.Check(ctx)
		require.NoError(t, err)
		require.NoError(t, pool.Close())
	})
}

func TestInVirtualTimeHeldLockIsHeldUntilItIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lock, lose := redlocktest.HeldLock(t, "k")
		time.Sleep(time.Minute)
		require.True(t, lock.Valid())
		lose()
		require.ErrorIs(t, lock.Err(), redlock.ErrLost)
	})
}

// The test ends during a fault, which must leave no goroutine in the bubble.
func TestInVirtualTimeAFaultLosesTheLockAndHeals(t *testing.T) {
	type node = redlocktest.Node
	for name, fault := range map[string]struct{ begin, end func(*node) }{
		"freeze":     {(*node).Freeze, (*node).Thaw},
		"stop":       {(*node).Stop, func(n *node) { _ = n.Restart() }},
		"black hole": {func(n *node) { n.BlackHole(true) }, func(n *node) { n.BlackHole(false) }},
		"refusal": {
			func(n *node) { _ = n.RefuseNew(true); n.Cut() },
			func(n *node) { _ = n.RefuseNew(false) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Start(t, 1)
				pool := openPool(t, nodes.Clients())
				lock, err := pool.TryLock(t.Context(), "k")
				require.NoError(t, err)

				fault.begin(nodes.Node(0))
				time.Sleep(time.Minute)
				require.ErrorIs(t, lock.Err(), redlock.ErrLost)

				fault.end(nodes.Node(0))
				_, err = pool.Lock(t.Context(), "k", redlock.WithMaxWait(2*time.Minute))
				require.NoError(t, err)
				fault.begin(nodes.Node(0))
			})
		})
	}
}

func TestInVirtualTimeAClientThatHasGivenUpLeavesNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, err := redlocktest.New(1)
		require.NoError(t, err)
		defer nodes.Close()
		node := nodes.Node(0)
		node.Stop()
		for range node.Client().Options().PoolSize {
			require.Error(t, node.Client().Ping(t.Context()).Err())
		}
	})
}

// The other tests follow the warnings. inMemory has the Addr without which go-redis would look up
// its default name, and so crash the next bubble.
func TestInVirtualTimeSocketsWorkWithAWarning(t *testing.T) {
	var logged strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
	listening, outside := miniredis.RunT(t), redlocktest.Start(t, 1)
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Start(t, 1)
		client := nodes.Node(0).Client()
		require.NotContains(t, logged.String(), "synctest")

		pool, err := redlock.Open(nodes.URLs(), redlock.WithLogger(nil))
		require.NoError(t, err)
		defer pool.Close()
		lock, err := pool.TryLock(t.Context(), "k")
		require.NoError(t, err)
		defer lock.Unlock(t.Context()) // or Close would wait, and the socket stops the clock
		require.NoError(t, client.Get(t.Context(), "lock:k").Err())

		require.NoError(t, redlocktest.Start(t, 1).Close()) // must not sleep beside the socket

		outside.Clients()
		redlocktest.InitMiniredis(listening)
		proxy, err := redlocktest.NewProxy(listening.Addr())
		require.NoError(t, err)
		require.NoError(t, proxy.Close())
	})
	for _, advice := range []string{"nodes.Clients()", "inside the bubble", "NewMiniRedis", "127.0.0.1:1", "NewProxy"} {
		assert.Contains(t, logged.String(), advice)
	}
}
