package containers

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

const ttl = 5 * time.Second // also the restart delay

func TestTwoOfFiveMayFailAndAThirdLosesTheLockButNoUpdate(t *testing.T) {
	ctx, servers := t.Context(), Start(t, 5)
	alice, bob := newPool(t, servers), newPool(t, servers)
	var db account

	// 1. With two servers down, a lock outlasts its TTL, and then passes to the next owner.
	first, err := alice.Lock(ctx, "account")
	require.NoError(t, err)
	servers.Kill(0)
	servers.Pause(1)
	_, err = bob.Lock(ctx, "account", redlock.WithMaxWait(ttl+time.Second))
	require.ErrorIs(t, err, redlock.ErrHeld)
	db.write(first.Fence(), db.balance+1)
	require.NoError(t, first.Unlock(ctx))
	second, err := bob.Lock(ctx, "account")
	require.NoError(t, err)
	bobHasRead := db.balance

	// 2. A third failure loses the lock, before Bob has written.
	servers.Kill(2)
	require.Eventually(t, func() bool { return !second.Valid() }, 4*ttl, ttl/100)
	require.ErrorIs(t, second.Unlock(ctx), redlock.ErrLost)

	// 3. The three come back, and grant a lock without the other two.
	servers.Resume(1)
	servers.Restart(0)
	servers.Restart(2)
	servers.AwaitVotes(alice)
	servers.Kill(3)
	servers.Pause(4)
	third, err := alice.Lock(ctx, "account", redlock.WithMaxWait(ttl/2))
	require.NoError(t, err)
	db.write(third.Fence(), db.balance+10)
	require.NoError(t, third.Unlock(ctx))

	// 4. Bob's late write would undo Alice's update, but its fencing token is too old.
	db.write(second.Fence(), bobHasRead+100)
	require.Equal(t, 11, db.balance)
}

func TestCleanupsCanUseTheServers(t *testing.T) {
	servers := Start(t, 1)
	pool := newPool(t, servers)
	servers.Pause(0)
	t.Cleanup(func() {
		servers.Resume(0)
		servers.Kill(0)
		servers.Restart(0)
		servers.AwaitVotes(pool)
		servers.Pause(0)
	})
}

// newPool stands for one process of your service, so ignore the log's warning about a second pool.
func newPool(t *testing.T, servers *Servers) *redlock.Pool {
	pool, err := redlock.New(servers.Clients(), redlock.WithMaxWait(time.Minute),
		redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl), redlock.WithFailover(0))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	servers.AwaitVotes(pool)
	return pool
}

// account stands for a row of your database, which ignores the writes of earlier owners.
type account struct {
	fence   uint64
	balance int
}

func (a *account) write(fence uint64, balance int) {
	if fence >= a.fence {
		a.fence, a.balance = fence, balance
	}
}
