package target

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/stretchr/testify/require"
)

func TestAnImpossibleAddressCountsButIsNeitherShownNorDialled(t *testing.T) {
	for _, entry := range []string{"redis://hunter2!", "redis://$hunter2", "hunter2~:1", "-hunter2:1", "hunter2:123456"} {
		nodes, warnings, err := ParseURLs([]string{"a:1", entry, "c:1"})
		require.NoError(t, err, entry)
		require.Len(t, warnings, 1, entry)
		require.ErrorContains(t, warnings[0], "node 2 of 3: it can never vote")
		targets, err := FromURLs(nodes, "lock:", 0)
		require.NoError(t, err)
		require.Equal(t, []string{"a:1", "invalid-node-2", "c:1"}, Names(targets))
		o := targets[1].Options
		_, err = o.Dialer(t.Context(), o.Network, o.Addr)
		require.Contains(t, []error{errHost, errPort}, err)
	}
}

func TestAGroupKeepsItsOtherAddressesBesideAnImpossibleOne(t *testing.T) {
	for _, group := range []string{"redis+cluster://a:1?", "redis+sentinel://a:1?master_name=m&"} {
		nodes, warnings, err := ParseURLs([]string{group + "addr=hunter2@b:1&addr=c:1"})
		require.NoError(t, err)
		require.Equal(t, []string{"a:1", "invalid-address-2", "c:1"}, nodes[0].Addrs())
		require.Len(t, warnings, 1)
	}
}

func TestEveryKindOfHostIsDialled(t *testing.T) {
	for _, addr := range []string{"a-1.example.:1", "my_app_redis_1:1", "_r:1", "0:1", "10.0.0.1:1", "[::1]:1", "[fe80::1%eth0]:1", "büro:1"} {
		require.NoError(t, checkDialable(addr), addr)
	}
}

// Such an address has too many colons to be dialled.
func TestAURLInThePlaceOfAClientsAddressIsNotShown(t *testing.T) {
	const url = "redis://:hunter2@127.0.0.1:1"
	for _, client := range []redis.UniversalClient{
		redis.NewClient(&redis.Options{Addr: url}),
		redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{url}}),
		redis.NewClient(sentinel.Options(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{url}})),
	} {
		defer client.Close()
		nodes, err := FromClients([]redis.UniversalClient{client}, "lock:", 0)
		require.NoError(t, err)
		o := nodes[0].Options
		_, err = o.Dialer(t.Context(), o.Network, o.Addr)
		require.Error(t, err)
		require.NotContains(t, fmt.Sprint(Names(nodes), err), "hunter2")
	}
}
