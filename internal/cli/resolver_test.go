package cli_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/stretchr/testify/require"
)

// By default, go-redis looks a name up when a client is made. That takes two seconds for each node
// if the DNS hangs.
func TestNoNameIsResolvedBeforeItsNodeConnects(t *testing.T) {
	var queries atomic.Int64
	system := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = system })
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		queries.Add(1)
		return nil, errors.New("no name server")
	}}

	list := cli.NodeList{URLs: []string{"redis://redis-0.test:6379"}}
	nodes, err := cli.NewNodes(list)
	require.NoError(t, err)
	defer nodes.Close()
	pool, err := list.Open(redlock.WithLogger(nil))
	require.NoError(t, err)
	defer pool.Close()
	require.Zero(t, queries.Load())
}
