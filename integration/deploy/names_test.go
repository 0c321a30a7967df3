//go:build linux

package deploy

import (
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/internal/token"
	"github.com/stretchr/testify/require"
)

// The third node's address leads to the first node's server.
func TestTheCommandCountsAServerWithTwoNamesOnce(t *testing.T) {
	f, timed := newFleet(t, 3), timing.Sensitive(t)
	f.found()
	stale := servers.Proxy(t, f.addrs[0]).Addr()
	env := nodesEnv([]string{f.urls[0], f.urls[1], urlOf(stale)})

	out, err := run(time.Minute, env, "sh", "-c", binary+" ready --node "+stale+" "+f.flags)
	require.Error(timed, err, out)
	require.Contains(timed, out, "it is the same server as")

	value := token.New(time.Now(), "host-7")
	for _, c := range f.Clients() {
		require.NoError(t, c.Set(t.Context(), "lock:k", value, time.Minute).Err())
	}
	out, _ = run(time.Minute, env, binary, "release", "k", "--id", token.ID(value), "--yes")
	require.NotContains(t, out, "revoked on 3")
	require.Contains(timed, out, "revoked on 2 of 3")
}
