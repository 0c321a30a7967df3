package topologies

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const defaultNodeTimeout = 250 * time.Millisecond

// healthy returns a group that votes at once, with min-replicas-to-write 1.
func healthy(t *testing.T, replicas int) *harness.Group {
	g := harness.StartGroup(t, replicas, 10*time.Second, servers.WithProvider(servers.NeedsProcesses(t)))
	redlocktest.Init(t, g.Server().Client())
	return g
}

// openWithout returns a pool with this node timeout. It reaches the master at addr, as a user that
// lacks some commands.
func openWithout(t *testing.T, g *harness.Group, addr string, timeout time.Duration, commands ...string) *redlock.Pool {
	user := "without-" + strings.Join(commands, "-")
	rule := []any{"acl", "setuser", user, "on", ">secret", "~*", "+@all"}
	for _, cmd := range commands {
		rule = append(rule, "-"+cmd)
	}
	require.NoError(t, g.Server().Client().Do(t.Context(), rule...).Err())
	// Redis 6.0 allows all channels.
	g.Server().Client().Do(t.Context(), "acl", "setuser", user, "&lock:redlock:turn:*")
	p, err := redlock.Open([]string{"redis://" + user + ":secret@" + addr}, redlock.WithNodeTimeout(timeout), redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestReplicasDoNotFailAFirstTryLock(t *testing.T) {
	t.Parallel()
	long(t)
	g := healthy(t, 2)
	far := servers.Proxy(t, g.Server().Addr())
	far.Delay(50 * time.Millisecond)
	try := func(where, addr string) {
		for _, without := range [][]string{{"wait"}, {"wait", "publish"}, {"publish"}, nil} {
			p, name := openWithout(t, g, addr, defaultNodeTimeout, without...), fmt.Sprint(where, " without ", without)
			began := time.Now()
			_, err := p.TryLock(t.Context(), name)
			assert.NoError(rig.IfSlow(t, err), err, name)
			t.Log(name, time.Since(began))
		}
	}
	try("near", g.Server().Addr())
	try("far", far.Addr())
	g.Members[1].Freeze()
	try("with a frozen replica", g.Server().Addr())
}

func TestReplicasAndTheirSettingsAreChecked(t *testing.T) {
	t.Parallel()
	g := healthy(t, 3)
	master := g.Server()
	check := func(without ...string) *redlock.NodeHealth {
		h, err := openWithout(t, g, master.Addr(), 2*time.Second, without...).Check(t.Context())
		require.NoError(t, err)
		require.NotContains(t, h.Nodes[0].Problem, "no answer")
		return h.Nodes[0]
	}
	advice := func(without ...string) string {
		n := check(without...)
		require.Empty(t, n.Problem)
		return strings.Join(n.Advice, "\n")
	}
	set := func(name, value string) {
		require.NoError(t, master.Client().ConfigSet(t.Context(), name, value).Err())
	}

	require.Regexp(t, "3 replicas, but min-replicas-to-write is 1.* min-replicas-to-write 2", advice())
	require.NotContains(t, advice("config"), "set min-replicas")
	require.Contains(t, advice("wait"), "+wait")
	set("min-replicas-to-write", "2")
	require.NotContains(t, advice(), "set min-replicas")
	set("min-replicas-max-lag", "14")
	require.Contains(t, advice(), "min-replicas-max-lag is 14")

	// The master still counts three good replicas.
	g.Members[1].Freeze()
	g.Members[2].Freeze()
	require.Contains(t, check().Problem, "acknowledged no recent write")
}
