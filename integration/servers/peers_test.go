package servers

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// replicate makes b a replica of a, and returns once b has all of a's data.
func replicate(t *testing.T, a, b *Server) {
	require.NoError(t, b.Follow(a))
	awaitKey(t, a, b, "replicated")
}

// awaitKey sets a key on a and waits until b has it.
func awaitKey(t *testing.T, a, b *Server, key string) {
	require.NoError(t, a.Client().Set(t.Context(), key, "v", 0).Err())
	require.NoError(t, await(t.Context(), nil, func(ctx context.Context) error { return b.Client().Get(ctx, key).Err() }))
}

func TestServerThatIsCutOffFromItsPeersStillServesClients(t *testing.T) {
	onEvery(t, 2, func(t *testing.T, set *Set) {
		a, b := set.Server(0), set.Server(1)
		replicate(t, a, b)

		a.CutOff()
		a.CutOff() // once more changes nothing
		require.NoError(t, a.Client().Set(t.Context(), "unseen", "v", 0).Err())
		require.Zero(t, a.Client().Wait(t.Context(), 1, 200*time.Millisecond).Val(), "replicas that have it")

		a.Rejoin()
		a.Rejoin()
		awaitKey(t, a, b, "after")
		require.NoError(t, b.Client().Get(t.Context(), "unseen").Err())
	}, WithPeers(&PeerNetwork{}), WithArgs("--repl-diskless-sync-delay", "0", "--repl-timeout", "2"))
}

// A replica stores the dump that it gets, even without persistence.
func TestAFormerReplicaRestartsEmpty(t *testing.T) {
	onEvery(t, 2, func(t *testing.T, set *Set) {
		a, b := set.Server(0), set.Server(1)
		require.NoError(t, a.Client().Set(t.Context(), "in the dump", "v", 0).Err())
		replicate(t, a, b)
		b.Restart()
		require.Empty(t, b.Client().Keys(t.Context(), "*").Val())
	}, WithPeers(&PeerNetwork{}), WithArgs("--repl-diskless-sync-delay", "0"))
}

// A container that loses its data is replaced by a new one, and Disconnect takes it off the network
// of its peers too.
func TestOnlyRejoinEndsACutOff(t *testing.T) {
	onEvery(t, 2, func(t *testing.T, set *Set) {
		a, b := set.Server(0), set.Server(1)
		a.CutOff()
		a.Restart()
		if a.CanDisconnect() {
			a.Disconnect()
			a.Rejoin()
			a.CutOff()
			a.Restart()
			a.Reconnect()
		}
		require.NoError(t, b.Follow(a))
		require.NoError(t, a.Client().Set(t.Context(), "unseen", "v", 0).Err())
		require.Zero(t, a.Client().Wait(t.Context(), 1, time.Second).Val(), "replicas that have it")

		a.Rejoin()
		awaitKey(t, a, b, "after")
	}, WithAOF(), WithPeers(&PeerNetwork{}), WithArgs("--repl-diskless-sync-delay", "0", "--repl-timeout", "2"))
}

func TestSentinelsFindReplicasAtTheirPeerAddress(t *testing.T) {
	for _, p := range providers(t) {
		t.Run(string(p), func(t *testing.T) {
			peers := &PeerNetwork{}
			set := Start(t, 2, WithProvider(p), WithPeers(peers), WithArgs("--repl-diskless-sync-delay", "0"))
			a, b := set.Server(0), set.Server(1)
			replicate(t, a, b)
			watcher := Start(t, 1, WithProvider(p), WithPeers(peers), WithSentinel()).Server(0)
			sentinel := redis.NewSentinelClient(&redis.Options{Addr: watcher.Addr()})
			defer sentinel.Close()
			host, port, err := net.SplitHostPort(a.PeerAddr())
			require.NoError(t, err)
			require.NoError(t, sentinel.Monitor(t.Context(), "group", host, port, "1").Err())

			awaitReplica := func() {
				require.NoError(t, await(t.Context(), nil, func(ctx context.Context) error {
					replicas, err := sentinel.Replicas(ctx, "group").Result()
					if err == nil && len(replicas) == 0 {
						err = errors.New("it knows none")
					}
					if err == nil {
						require.Equal(t, b.PeerAddr(), net.JoinHostPort(replicas[0]["ip"], replicas[0]["port"]))
					}
					return err
				}))
			}
			awaitReplica()
			watcher.Restart()
			awaitReplica()
		})
	}
}
