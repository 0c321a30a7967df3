package admin

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/resp"
	"github.com/stretchr/testify/require"
)

func TestAServerOfAClusterWaitsForTheSlotsOfItsShard(t *testing.T) { synctest.Test(t, testShards) }

func testShards(t *testing.T) {
	// 1. The slots 2019 and 7481 are on server 0, whose replica is 3, and 12942 is on 2. Server 4
	// is down.
	addrs := []string{"127.0.0.1:7000", "127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003", "127.0.0.1:7004"}
	rows := []string{
		"@1 %smaster - 0 0 1 connected 0-8000",
		"@1,,tls-port=0,shard-id=5 %smaster - 0 0 2 connected 8001-9000",
		"@1 %smaster - 0 0 3 connected 9001-16383",
		"@1,replica.localhost %sslave id0 0 0 1 connected",
		"@1 %sslave,fail id2 0 0 3 disconnected",
	}
	views := map[string]string{}
	for self, addr := range addrs[:4] {
		for i, row := range rows {
			views[addr] += fmt.Sprintf("id%d %s"+row+"\n", i, addrs[i], map[bool]string{true: "myself,"}[i == self])
		}
	}
	nodes, err := cli.NewNodes(cli.NodeList{URLs: []string{"redis+cluster://" + addrs[4] + "?votes=3&addr=" + addrs[1]}, Prefix: cli.DefaultPrefix})
	require.NoError(t, err)
	defer nodes.Close()
	nodes.Targets[0].Cluster.Options = func(addr string) *redis.Options {
		view := views[strings.Replace(addr, "replica.localhost", "127.0.0.1", 1)]
		dial := func(context.Context, string, string) (net.Conn, error) { return dialView(view) }
		return &redis.Options{Addr: addr, Dialer: dial, MaintNotificationsConfig: goredis.NoNotifications()}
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

// dialView connects to a server that knows only CLUSTER NODES. Without a view it is down.
func dialView(view string) (net.Conn, error) {
	if view == "" {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	go func() { // ends with the connection
		for in := bufio.NewReader(far); ; {
			command, err := resp.ReadCommand(in)
			if err != nil {
				return
			}
			reply := []byte("-ERR unknown command\r\n")
			if strings.EqualFold(command[0], "cluster") {
				reply = resp.AppendBulk(nil, view)
			}
			_, _ = far.Write(reply)
		}
	}()
	return near, nil
}
