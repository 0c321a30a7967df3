package integration_test

import (
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	syncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

// These tests check the claims of docs/migration.md about two libraries that lock the same names.
// TestAnotherRedlockLibraryIsExcludedAndExcludes shows that they exclude each other on the same servers.

func TestALockOnOneServerKeepsOutOnlyThoseWhoNeedThatServer(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		one := r.Server(0).Client()
		require.NoError(t, one.SetNX(bg, "a", "a lock of redislock", 10*time.Second).Err())

		// 1. A majority does not need that server: there are two owners.
		l := mustLock(t, r.pool(redlock.WithKeyPrefix("")))
		require.NoError(t, l.Unlock(bg))

		// 2. A pool of only that server needs it. So does a pool that needs every server.
		r.startOver()
		requireHeld(t, r.pool(redlock.WithKeyPrefix(""), redlock.WithQuorum(redlock.All)), "a")
		r.startOver()
		alone := r.poolOn([]*redis.Client{one}, redlock.WithKeyPrefix(""))
		requireHeld(t, alone, "a")

		// 3. Nobody sends a message when the other library releases the lock. A waiting call finds out by its poll.
		time.AfterFunc(100*time.Millisecond, func() { one.Del(bg, "a") })
		within(t, 2*time.Second, "Lock", func() { require.NoError(t, mustLock(t, alone).Unlock(bg)) })
	})
}

func TestOnlyThisLibraryWaitsForLocksThatServersForgot(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		require.NoError(t, voters.Init(bg, r.Clients(), ""))
		p := r.pool(redlock.WithKeyPrefix(""), redlock.WithTTL(10*time.Second), redlock.WithRestartGuard(10*time.Second))
		var theirs []syncredis.Pool
		for _, c := range r.Clients() {
			theirs = append(theirs, goredis.NewPool(c))
		}
		mutex := func(name string) *redsync.Mutex {
			return redsync.New(theirs...).NewMutex(name, redsync.WithExpiry(10*time.Second), redsync.WithTries(1))
		}

		// 1. Servers forget our lock, and redsync takes it while we have it: two owners.
		l := mustLock(t, p)
		eventually(t, nodeTimeout, "on all", func() error { return is(r.owners("a", l.Token()) == 5) })
		r.do(t, majority, "FLUSHALL")
		m := mutex("a")
		require.NoError(t, m.TryLock())
		require.True(t, l.Valid())
		_, err := m.Unlock()
		require.NoError(t, err)
		_ = l.Unlock(bg)

		// 2. Servers forget redsync's lock, and we do not take it.
		m = mutex("b")
		require.NoError(t, m.TryLock())
		r.do(t, majority, "FLUSHALL")
		requireNoQuorum(t, p, "b")
		_, _ = m.Unlock()
	})
}
