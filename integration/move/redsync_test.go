package move

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestAPayoutRunsUnderItsLock(t *testing.T) {
	mr := miniredis.RunT(t)
	redlocktest.InitMiniredis(mr) // the only new line
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{mr.Addr()}})
	defer client.Close()
	locks, err := NewLocks(client)
	require.NoError(t, err)
	defer locks.Shutdown(t.Context())

	err = locks.Do(t.Context(), "payout:42", func(ctx context.Context) error {
		return client.SetNX(ctx, "paid:42", "yes", 0).Err()
	})
	require.NoError(t, err)
	mr.CheckGet(t, "paid:42", "yes")
}

// locker is a step of the switch.
type locker interface {
	Do(ctx context.Context, name string, work func(context.Context) error) error
}

func newLocks(t *testing.T, client redis.UniversalClient) *Locks {
	l, err := NewLocks(client)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.pool.Close() })
	require.NoError(t, l.pool.Ready(within(t, 20*time.Second)))
	return l
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// overlap returns whether second gets a name that first holds. Afterwards second must get it.
func overlap(t *testing.T, first, second locker, patience time.Duration) (both bool) {
	t.Helper()
	name := "payout:" + rand.Text()
	require.NoError(t, first.Do(within(t, time.Minute), name, func(context.Context) error {
		_ = second.Do(within(t, patience), name, func(context.Context) error { both = true; return nil })
		return nil
	}))
	require.NoError(t, second.Do(within(t, 20*time.Second), name, func(context.Context) error { return nil }))
	return both
}

func requireOnlyNeighboursExclude(t *testing.T, client redis.UniversalClient) {
	old, ours := NewOldLocks(client), newLocks(t, client)
	middle := BothLocks{newLocks(t, client), old}
	for _, neighbour := range []locker{old, ours} {
		require.False(t, overlap(t, middle, neighbour, 200*time.Millisecond), "%T beside step 2", neighbour)
		require.False(t, overlap(t, neighbour, middle, 200*time.Millisecond), "step 2 beside %T", neighbour)
	}
	require.True(t, overlap(t, old, ours, 20*time.Second), "step 2 is not needed")
}

func TestASwitchFromRedsyncOnAPlainServer(t *testing.T) {
	t.Parallel()
	client := servers.Start(t, 1).Server(0).Client()
	redlocktest.Init(t, client)
	requireOnlyNeighboursExclude(t, client)
}

func TestASwitchFromRedsyncOnACluster(t *testing.T) {
	if testing.Short() {
		t.Skip("the cluster's election needs a quiet machine")
	}
	t.Parallel()
	cluster := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: 2 * time.Second})
	client := cluster.NewClient()
	redlocktest.InitUniversal(t, "lock:", 3, client)
	requireOnlyNeighboursExclude(t, client)

	// The lease outlasts a master.
	locks, rival := newLocks(t, client), newLocks(t, client)
	require.NoError(t, locks.Do(t.Context(), "payout:42", func(ctx context.Context) error {
		lock, slot := redlock.FromContext(ctx), protocol.SlotOf("lock:", 0, 3).Number
		master := cluster.Master(slot)
		master.Kill()
		cluster.AwaitMaster(slot, master)
		_, err := rival.pool.TryLock(t.Context(), "payout:42")
		require.Error(t, err, "two owners")
		require.Eventually(t, func() bool { return lock.Extend(ctx) == nil }, 20*time.Second, 100*time.Millisecond)
		return ctx.Err()
	}))
}
