package target

import (
	"context"
	"errors"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/stretchr/testify/require"
)

func TestAPasswordInAClientsAddressIsNeitherShownNorDialled(t *testing.T) {
	for _, addr := range []string{"redis://:hunter2@127.0.0.1:1", "hunter2@127.0.0.1:1", "127.0.0.1:1,password=hunter2"} {
		for _, client := range []redis.UniversalClient{
			redis.NewClient(&redis.Options{Addr: addr, MaintNotificationsConfig: goredis.NoNotifications()}),
			redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}}),
			redis.NewClient(sentinel.Options(&redis.FailoverOptions{MasterName: "m", SentinelAddrs: []string{addr}})),
		} {
			defer client.Close()
			nodes, err := FromClients([]redis.UniversalClient{client}, "lock:", 0)
			require.NoError(t, err)
			require.Contains(t, nodes[0].Name, "invalid-address-1")
			o := nodes[0].Options
			_, err = o.Dialer(t.Context(), o.Network, o.Addr)
			require.Regexp(t, "no host:port|missing port", err)
			require.NotContains(t, err.Error(), "hunter2")
		}
	}
}

func TestAUsersDialerGetsItsAddressWhateverThatIs(t *testing.T) {
	for addr, name := range map[string]string{
		"ssh://me@a": "ssh://me@a", "app:m@a:1": "app:m@a:1",
		"redis://:hunter2@a": "invalid-address-1", "redis://hunter2@a": "invalid-address-1", "a:1,password=hunter2": "invalid-address-1",
	} {
		var got string
		client := redis.NewClient(&redis.Options{Addr: addr, MaintNotificationsConfig: goredis.NoNotifications(),
			Dialer: func(_ context.Context, _, addr string) (net.Conn, error) { got = addr; return nil, errors.New(addr) }})
		defer client.Close()
		nodes, err := FromClients([]redis.UniversalClient{client}, "lock:", 0)
		require.NoError(t, err)
		require.Equal(t, name, nodes[0].Name)
		_, err = nodes[0].Options.Dialer(t.Context(), "tcp", nodes[0].Options.Addr)
		require.Equal(t, addr, got)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestAUsersDialerKeepsItsErrorsAndItsSeeds(t *testing.T) {
	dial := func(_ context.Context, _, addr string) (net.Conn, error) { return nil, net.ErrClosed }
	server := redis.NewClient(&redis.Options{Addr: "redis://:hunter2@a", Dialer: dial, MaintNotificationsConfig: goredis.NoNotifications()})
	defer server.Close()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"me@bastion:1"}, Dialer: dial})
	defer cluster.Close()
	nodes, err := FromClients([]redis.UniversalClient{server, cluster}, "lock:", 0)
	require.NoError(t, err)
	_, err = nodes[0].Options.Dialer(t.Context(), "tcp", nodes[0].Options.Addr)
	require.ErrorIs(t, err, net.ErrClosed)
	require.Equal(t, []string{"me@bastion:1"}, nodes[1].Cluster.Seeds)
}
