package servers

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

// A TAKEOVER that deletes keys is itself replicated by Valkey 9.1, and crashes the old master.
func TestAClusterSurvivesATakeoverAfterAnAbandonedMigration(t *testing.T) {
	t.Parallel()
	const key, slot = "{a}", 15495
	c := StartCluster(t, ClusterSpec{Shards: 3, Replicas: 1})
	target := c.Master(0)
	replica := target.Replicas()[0]

	c.Master(slot).do("SET", key, "orphan")
	migration := c.BeginMigration(slot, target)
	migration.Move(key)
	migration.Abandon()
	require.EqualValues(t, 1, target.do("WAIT", 1, 2000))

	replica.Failover(Takeover)
	c.AwaitWhole()
	require.Equal(t, []*Member{target}, replica.Replicas())
}

func TestAReplicaIsPromotedSoonAfterItsLastElection(t *testing.T) {
	t.Parallel()
	c := StartCluster(t, ClusterSpec{Shards: 3, Replicas: 1, NodeTimeout: 2 * time.Second})
	for _, mode := range []FailoverMode{Orderly, Orderly, Force} {
		old := c.Master(0)
		replica := old.Replicas()[0]
		replica.Promote(0, mode)
		c.AwaitWhole()
		require.Equal(t, []*Member{old}, replica.Replicas())
	}
}

func TestACutOffMemberServesClientsAndHearsNothing(t *testing.T) {
	t.Parallel()
	const key, slot = "{a}", 15495
	ctx := t.Context()
	c := StartCluster(t, ClusterSpec{Shards: 3, Replicas: 1, TLS: true, Cuts: true}, WithPassword("secret"), WithUser("u", "p", "~* +@all"))
	old := c.Master(slot)
	replica := old.Replicas()[0]
	client := redis.NewClient(&redis.Options{Addr: old.Addr(), Username: "u", Password: "p", TLSConfig: c.Options().TLSConfig, MaxRetries: -1})
	defer client.Close()

	old.CutOff()
	replica.Failover(Takeover)
	require.Same(t, replica, c.AwaitMaster(slot, old))
	require.NoError(t, client.Set(ctx, key, "lost", 0).Err())
	old.CutOffClients()
	require.Error(t, client.WithTimeout(100*time.Millisecond).Ping(ctx).Err())
	require.ErrorIs(t, replica.Client().Get(ctx, key).Err(), redis.Nil)
	require.Len(t, c.Masters(), 4)

	old.Rejoin()
	old.Restart()
	c.AwaitWhole()
	require.Equal(t, []*Member{old}, replica.Replicas())

	require.NoError(t, replica.Client().Set(ctx, key, "moved", 0).Err())
	c.Reshard(slot, c.Master(0))
	require.Equal(t, "moved", c.Master(0).Client().Get(ctx, key).Val())
}
