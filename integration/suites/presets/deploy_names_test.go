//go:build linux

package presets

import (
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// The third node's address leads to the first node's server.
func TestTheCommandCountsAServerWithTwoNamesOnce(t *testing.T) {
	t.Parallel()
	f := deployed(t, brief, 3)
	f.found()
	stale := servers.Proxy(t, f.addr(0)).Addr()
	env := nodesEnv([]string{f.URLs[0], f.URLs[1], urlOf(stale)})

	require.Error(t, awaitOutput(t, "it is the same server as", func() (string, error) {
		return run(time.Minute, env, "sh", "-c", command(t)+" ready --node "+stale+" "+f.keyspaceFlags())
	}))
	_ = awaitOutput(t, "revoked on 2 of 3", func() (string, error) {
		value := token.New(time.Now(), "host-7")
		for node := range f.Nodes {
			require.NoError(t, f.server(node).Client().Set(t.Context(), "lock:k", value, time.Minute).Err())
		}
		out, err := run(time.Minute, env, command(t), "release", "k", "--id", token.ID(value), "--yes")
		require.NotContains(t, out, "revoked on 3")
		return out, err
	})
}
