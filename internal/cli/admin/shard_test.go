package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/stretchr/testify/require"
)

func TestAServerOfAClusterWaitsForTheSlotsOfItsShard(t *testing.T) {
	// 1. The slots 2019 and 7481 are on server 0, whose replica is 3, and 12942 is on 2. Server 4 is down.
	var servers []*server.Server
	var addrs []string
	for range 5 {
		s, err := server.NewServer("127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(s.Close)
		servers, addrs = append(servers, s), append(addrs, s.Addr().String())
	}
	rows := []string{
		"@1 %smaster - 0 0 1 connected 0-8000",
		"@1,,tls-port=0,shard-id=5 %smaster - 0 0 2 connected 8001-9000",
		"@1 %smaster - 0 0 3 connected 9001-16383",
		"@1,replica.localhost %sslave id0 0 0 1 connected",
		"@1 %sslave,fail id2 0 0 3 disconnected",
	}
	for self, s := range servers {
		var view strings.Builder
		for i, row := range rows {
			fmt.Fprintf(&view, "id%d %s"+row+"\n", i, addrs[i], map[bool]string{true: "myself,"}[i == self])
		}
		require.NoError(t, s.Register("CLUSTER", func(c *server.Peer, _ string, _ []string) { c.WriteBulk(view.String()) }))
	}
	servers[4].Close()
	nodes, err := cli.NewNodes(cli.NodeList{URLs: []string{"redis+cluster://" + addrs[4] + "?votes=3&addr=" + addrs[1]}, Prefix: cli.DefaultPrefix})
	require.NoError(t, err)
	defer nodes.Close()
	c := nodes.Targets[0].Cluster
	options := c.Options // the replica's name needs no resolver
	c.Options = func(addr string) *redis.Options {
		return options(strings.Replace(addr, "replica.localhost", "127.0.0.1", 1))
	}

	// 2. Each waits for its shard.
	for name, want := range map[string][]int{addrs[0]: {0, 2}, addrs[1]: nil, addrs[2]: {1}, addrs[3]: {0, 2},
		"replica": {0, 2}} {
		got, err := nodesOfServer(t.Context(), nodes, name)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	for name, want := range map[string]string{addrs[4]: "refused", "127.0.0.1": "fits 5 servers", "127.0.0.1:1": "no server of a cluster"} {
		_, err := nodesOfServer(t.Context(), nodes, name)
		require.ErrorContains(t, err, want)
	}
}

func TestAServerOfAClusterIsNotTakenForTheCluster(t *testing.T) {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	defer s.Close()
	require.NoError(t, s.Register("INFO", func(c *server.Peer, _ string, _ []string) { c.WriteBulk("cluster_enabled:1\r\n") }))
	_, said := clitest.Execute(t, cli.ExitIncomplete, "inspect", "k", "--nodes", s.Addr().String())
	require.Contains(t, said, "to see the cluster's locks")
}
