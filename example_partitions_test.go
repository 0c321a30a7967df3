package redlock_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"log"
	"testing"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// A pool keeps all its locks in one hash slot for each vote, however many shards the cluster has. To use more shards, split the resources
// into partitions, each with a key prefix and a pool of its own. Use as few as fill the shards: pools batch their requests separately.
//
// All processes must map a resource to the same partition, or both get its lock. So a change of the prefixes, their order or the hash is a
// move to a new keyspace with new prefixes, see docs/operations.md. MultiLock works within a partition only: hash what its resources have
// in common. Across partitions, nest the calls in the order of the prefixes; each lock then has its own fence.
func ExampleWithClusterVotes_partitions() {
	client, stop := startCluster()
	defer stop()

	var pools []*redlock.Pool
	for _, prefix := range []string{"lock0:", "lock3:"} { // on six equal shards, each shard gets one vote
		pool, err := redlock.NewUniversal([]redis.UniversalClient{client},
			redlock.WithClusterVotes(3), redlock.WithKeyPrefix(prefix))
		if err != nil {
			log.Fatal(err)
		}
		defer pool.Close()
		pools = append(pools, pool)
	}
	poolOf := func(customer string) *redlock.Pool { // the same in all processes, so not hash/maphash
		return pools[crc32.ChecksumIEEE([]byte(customer))%uint32(len(pools))]
	}

	ctx := context.Background()
	for _, customer := range []string{"ann", "bob"} {
		lock, err := poolOf(customer).MultiLock(ctx, []string{customer + ":checking", customer + ":savings"})
		if err != nil {
			log.Fatal(err)
		}
		defer lock.Unlock(ctx)
	}
	fmt.Println("locks in each partition:", pools[0].Stats().Acquired, pools[1].Stats().Acquired)
	// Output: locks in each partition: 1 1
}

// startCluster returns a cluster client of a new miniredis.
func startCluster() (client *redis.ClusterClient, stop func()) {
	mr, err := miniredis.Run()
	if err != nil {
		log.Fatal(err)
	}
	redlocktest.InitMiniredis(mr)
	client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{mr.Addr()}})
	return client, func() {
		_ = client.Close()
		mr.Close()
	}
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
