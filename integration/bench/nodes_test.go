package bench

import (
	"context"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const nodes = 5

// startNodes starts five servers that vote at once.
func startNodes(b testing.TB, opts ...servers.Option) *servers.Set {
	set := servers.Start(b, nodes, opts...)
	redlocktest.Init(b, set.Clients()...)
	return set
}

// startReplicated starts n masters that vote at once. Each has a replica on loopback, and the
// settings that docs/setup.md#replicas-and-sentinel advises.
func startReplicated(b testing.TB, n int) *servers.Set {
	opts := []servers.Option{servers.WithProvider(servers.Processes), servers.WithMinReplicas(1, 10*time.Second)}
	masters, replicas := servers.Start(b, n, opts...), servers.Start(b, n, opts...)
	for i, master := range masters.All() {
		// Not Follow: its proxy would run in the process that is measured.
		host, port, err := net.SplitHostPort(master.Addr())
		require.NoError(b, err)
		require.NoError(b, replicas.Server(i).Client().ReplicaOf(context.Background(), host, port).Err())
	}
	for _, master := range masters.All() {
		require.Eventually(b, func() bool {
			info, err := master.Replication()
			return err == nil && info["min_slaves_good_slaves"] == "1"
		}, setUpTimeout, 20*time.Millisecond, "%s has no replica", master.Addr())
	}
	redlocktest.Init(b, masters.Clients()...)
	return masters
}

func hostPort(b testing.TB, rawURL string) string {
	u, err := url.Parse(rawURL)
	require.NoError(b, err)
	return u.Host
}
