//go:build linux || darwin

package command

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestReleaseFreesALongKeyWithinTheGuard(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	first, err := rivalPool(t, ns).Lock(t.Context(), "tells the nodes the guard")
	require.NoError(t, err)
	require.Eventually(t, func() bool { return first.Margin() == 1 }, clitest.Patience, time.Millisecond)

	for key, c := range map[string]struct {
		nodes int
		says  string
	}{
		"hold":     {3, "hold is free in at most 30s"},
		"leftover": {1, "the leftover keys of host-7 expire in at most 30s"},
	} {
		value := token.New(time.Now(), "host-7")
		for _, n := range ns.All()[:c.nodes] {
			n.Set("lock:"+key, value, 23*time.Hour)
		}
		look(t, ns, nil, cli.ExitUsage, "release", key, "--id", token.ID(value)) // it must ask
		out, _ := look(t, ns, nil, cli.ExitOK, "release", key, "--id", token.ID(value), "--yes")
		require.Contains(t, out, c.says)
		left := ns.Node(0).Client().PTTL(t.Context(), "lock:"+key).Val()
		require.Positive(t, left)
		require.LessOrEqual(t, left, 30*time.Second)
	}
}

// Without a guard, a holder may trust a key for any time. Only its own word tells a hold from a
// lease.
func TestWithoutAGuardReleaseShortensAHoldButNoLease(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	pool, err := redlock.Open(ns.URLs(), redlock.WithRestartGuard(0), redlock.WithQuorum(redlock.All), redlock.WithNodeTimeout(5*time.Second))
	require.NoError(t, err)
	defer pool.Close()
	take := func(key string) *redlock.Lock {
		l, err := pool.Lock(t.Context(), key, redlock.WithLease(24*time.Hour), redlock.WithMinHold(23*time.Hour))
		require.NoError(t, err)
		return l
	}
	release := func(l *redlock.Lock) time.Duration {
		key := l.Resources()[0]
		look(t, ns, nil, cli.ExitOK, "release", key, "--id", token.ID(l.Token()), "--yes")
		return ns.Node(0).Client().PTTL(t.Context(), "lock:"+key).Val()
	}
	working, done := take("working"), take("done")
	require.NoError(t, done.Unlock(t.Context()))
	require.Greater(t, release(working), 23*time.Hour, "freed under its work")
	require.ErrorIs(t, working.Unlock(t.Context()), redlock.ErrLost)
	require.NoError(t, pool.Close())
	require.LessOrEqual(t, release(done), 30*time.Second)
}
