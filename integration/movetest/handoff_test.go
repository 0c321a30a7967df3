package movetest

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/examples/move"
	"github.com/redlock/redlock/integration/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The sender exits, and its message reaches four workers. redsync tries for the lock all the time.
func TestStep1HandsALockToOneOfManyWorkersBesideRedsync(t *testing.T) {
	t.Parallel()
	server, b := startShared(t), newBooks(t)
	admin := server.Client()
	require.NoError(t, admin.ACLSetUser(t.Context(), "app", strings.Fields("on >secret ~payout:* ~redlock:* "+rig.LeastCommands)...).Err())
	_ = admin.Do(t.Context(), "acl", "setuser", "app", "resetchannels", "&redlock:turn:*") // Redis 6.0 has no channel permissions
	client := redis.NewClient(&redis.Options{Addr: server.Addr(), Username: "app", Password: "secret", DisableIdentity: true})
	defer client.Close()
	workers := []*move.Locks{newLocks(t, client), newLocks(t, client), newLocks(t, client), newLocks(t, client)}
	theirs := redsync.New(goredis.NewPool(admin)).NewMutex("payout:42", redsync.WithExpiry(time.Hour))

	const rounds = 10
	for range rounds {
		sender := newLocks(t, client)
		value, err := sender.Begin(t.Context(), "payout:42")
		require.NoError(t, err)
		require.NoError(t, sender.Pool.Shutdown(t.Context()))
		require.Greater(t, admin.PTTL(t.Context(), "payout:42").Val(), 4*time.Minute, "with redsync, the lock outlives its sender")
		require.Error(t, theirs.TryLock(), "two owners")

		var done atomic.Bool
		var calls sync.WaitGroup
		calls.Go(func() {
			if assert.Eventually(t, func() bool { return theirs.TryLock() == nil }, time.Minute, time.Millisecond) {
				assert.True(t, done.Load(), "two owners")
			}
		})
		for _, w := range workers {
			calls.Go(func() {
				err := w.Finish(t.Context(), value, func(ctx context.Context) error {
					defer done.Store(true)
					return b.store.Tx(ctx, addPayment)
				})
				// ErrHeld says that the winner has not finished adopting.
				assert.True(t, err == nil || errors.Is(err, redlock.ErrHandoffSpent) || errors.Is(err, redlock.ErrHeld), err)
			})
		}
		calls.Wait()
		require.ErrorIs(t, workers[0].Finish(t.Context(), value, nil), redlock.ErrHandoffSpent, "redsync's key was adopted")
		require.ErrorContains(t, workers[0].Finish(t.Context(), theirs.Value(), nil), "no string from Handoff")
		ok, err := theirs.Unlock()
		require.True(t, ok, err)
	}
	b.requirePayments(rounds)
	refused, err := admin.Do(t.Context(), "acl", "log").Slice()
	require.NoError(t, err)
	require.Empty(t, refused)
}
