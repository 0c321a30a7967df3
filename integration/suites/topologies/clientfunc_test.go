package topologies

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// wrapped is a client as many services have it.
type wrapped struct{ redis.UniversalClient }

func TestALockOutlivesReplacedClientsAndTheirPasswords(t *testing.T) {
	t.Parallel()
	for name, roundTrip := range map[string]time.Duration{"a server": 0, "a distant server": 70 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := servers.Start(t, 1, servers.WithProvider(servers.NeedsProcesses(t))).Server(0)
			proxy, err := redlocktest.NewProxy(server.Addr())
			require.NoError(t, err)
			t.Cleanup(func() { proxy.Close() })
			proxy.Delay(roundTrip)
			rotatePasswords(t, 1, []*redis.Client{server.Client()}, func(password string) redis.UniversalClient {
				return redis.NewClient(&redis.Options{Addr: proxy.Addr(), Username: user, Password: password})
			})
		})
	}
	for name, newClient := range map[string]func(*redis.FailoverOptions) *redis.Client{
		"our Sentinel client": redlock.NewFailoverClient, "that of go-redis": redis.NewFailoverClient,
	} {
		t.Run(name, func(t *testing.T) {
			g := watched(t)
			admin := redlock.NewFailoverClient(g.FailoverOptions())
			defer admin.Close()
			rotatePasswords(t, 1, []*redis.Client{admin}, func(password string) redis.UniversalClient {
				return newClient(changed(g, func(o *redis.FailoverOptions) { o.Username, o.Password = user, password }))
			})
		})
	}
	t.Run("a cluster", func(t *testing.T) {
		t.Parallel()
		c := startSecured(t, 0, 0)
		var admins []*redis.Client
		for _, m := range c.All() {
			admins = append(admins, m.Client())
		}
		rotatePasswords(t, 3, admins, func(password string) redis.UniversalClient {
			o := c.Options()
			o.Username, o.Password = user, password
			return redis.NewClusterClient(o)
		})
	})
}

// rotatePasswords replaces the password and the client under a held lock. Each time the servers end
// the user's connections, as a managed service does when a token expires.
func rotatePasswords(t *testing.T, votes int, admins []*redis.Client, newClient func(password string) redis.UniversalClient) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	onAll := func(command ...any) {
		for _, c := range admins {
			require.NoError(t, c.Do(ctx, command...).Err())
		}
	}
	opts := []redlock.Option{redlock.WithClusterVotes(votes), redlock.WithLogger(nil)}
	if testing.Short() {
		opts = append(opts, redlock.WithNodeTimeout(calm.NodeTimeout))
	}

	// 1. One pool follows the service's client, and another keeps the first.
	onAll("ACL", "SETUSER", user, "on", "resetpass", ">token-0", "~*", "+@all")
	first := &wrapped{newClient("token-0")}
	defer first.Close()
	redlocktest.InitUniversal(t, "lock:", votes, first)
	fixed, err := redlock.NewUniversal([]redis.UniversalClient{first}, opts...)
	require.NoError(t, err)
	defer fixed.Close()
	require.NoError(t, rig.Unlocked(fixed.Lock(ctx, "b")))

	var current atomic.Pointer[wrapped]
	current.Store(&wrapped{newClient("token-0")})
	defer func() { _ = current.Load().Close() }()
	pool, err := redlock.NewFunc([]redlock.ClientFunc{func(context.Context) (redis.UniversalClient, error) {
		return current.Load(), nil // the service stores a new client for each token
	}}, opts...)
	require.NoError(t, err)
	defer pool.Close()
	held := rig.MustLock(t, pool)

	// 2. Only the one that follows goes on.
	for i := range 3 {
		token := fmt.Sprint("token-", i+1)
		onAll("ACL", "SETUSER", user, "resetpass", ">"+token)
		require.NoError(t, current.Swap(&wrapped{newClient(token)}).Close())
		onAll("CLIENT", "KILL", "USER", user)
		require.NoError(t, rig.Unlocked(pool.Lock(ctx, token)))
		rig.Succeeds(t, held.Extend(ctx))
	}
	await(t, patience, func() error { return rig.Contains(fmt.Sprint(rig.Unlocked(fixed.TryLock(ctx, "b"))), "WRONGPASS") })
	rig.Succeeds(t, held.Unlock(ctx))
}
