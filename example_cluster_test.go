package redlock_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func ExampleWithClusterVotes() {
	server, err := miniredis.Run() // stands for your cluster
	if err != nil {
		panic(err)
	}
	defer server.Close()
	redlocktest.InitMiniredis(server)
	clusterClient := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{server.Addr()}})
	defer clusterClient.Close()

	pool, err := redlock.NewUniversal([]redis.UniversalClient{clusterClient}, redlock.WithClusterVotes(3))
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	fmt.Println("nodes:", len(pool.Stats().Nodes))
	// Output: nodes: 3
}

// A pool keeps all its locks in one hash slot for each vote, however many shards the cluster has.
// To use more shards, split the resources into partitions, each with a key prefix and a pool of its
// own. Use as few as fill the shards: pools batch their requests separately.
//
// All processes must map a resource to the same partition, or both get its lock. So a change of the
// prefixes, their order or the hash is a move to new prefixes, in two deploys. MultiDo works within
// a partition only: hash what its resources have in common. Across partitions, nest the calls in
// the order of the prefixes; each lock then has its own fence.
func ExampleWithClusterVotes_partitions() {
	server, err := miniredis.Run() // stands for your cluster
	if err != nil {
		panic(err)
	}
	defer server.Close()
	redlocktest.InitMiniredis(server)
	clusterClient := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{server.Addr()}})
	defer clusterClient.Close()

	var pools []*redlock.Pool
	// On six equal shards, each shard gets one vote.
	for _, prefix := range []string{"lock0:", "lock3:"} {
		pool, err := redlock.NewUniversal([]redis.UniversalClient{clusterClient}, redlock.WithClusterVotes(3), redlock.WithKeyPrefix(prefix))
		if err != nil {
			panic(err)
		}
		defer pool.Close()
		pools = append(pools, pool)
	}
	poolOf := func(user string) *redlock.Pool { // the same in all processes, so not hash/maphash
		return pools[crc32.ChecksumIEEE([]byte(user))%uint32(len(pools))]
	}

	for _, user := range []string{"ann", "bob"} {
		err := poolOf(user).MultiDo(context.Background(), []string{user + ":inbox", user + ":archive"},
			func(context.Context) error { return nil }, redlock.WithMaxWait(10*time.Second))
		if err != nil {
			fmt.Println(err)
		}
	}
	fmt.Println("locks in each partition:", pools[0].Stats().Acquired, pools[1].Stats().Acquired)
	// Output: locks in each partition: 1 1
}

func TestThePrefixesOfPartitionsGiveEachShardOneVote(t *testing.T) {
	for _, c := range []struct {
		shards, votes int
		prefixes      []protocol.Keyspace
	}{
		{6, 3, []protocol.Keyspace{"lock0:", "lock3:"}},
		{3, 1, []protocol.Keyspace{"lock0:", "lock1:", "lock2:"}},
		{6, 1, []protocol.Keyspace{"lock0:", "lock1:", "lock2:", "lock3:", "lock4:", "lock5:"}},
	} {
		used := map[int]bool{}
		for _, prefix := range c.prefixes {
			for vote := range c.votes {
				used[protocol.SlotOf(prefix, vote, c.votes).Number*c.shards/protocol.Slots] = true
			}
		}
		require.Len(t, used, c.shards, c.prefixes)
	}
}
