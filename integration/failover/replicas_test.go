package failover

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// healthy returns a group that votes at once, with min-replicas-to-write 1.
func healthy(t *testing.T, replicas int) *Group {
	s := Settings{Replicas: replicas, MinReplicas: 1, MaxLag: 10 * time.Second}
	g := startGroups(t, 1, s, true, servers.WithProvider(servers.NeedsProcesses(t)))[0]
	require.NoError(t, voters.Init(t.Context(), []*redis.Client{g.Master().Client()}, "lock:"))
	return g
}

// openWithout returns a pool with the default settings. It reaches the master at addr, as a user that lacks some commands.
func openWithout(t *testing.T, g *Group, addr string, commands ...string) *redlock.Pool {
	user := "without-" + strings.Join(commands, "-")
	rule := []any{"acl", "setuser", user, "on", ">secret", "~*", "+@all"}
	for _, cmd := range commands {
		rule = append(rule, "-"+cmd)
	}
	require.NoError(t, g.Master().Client().Do(t.Context(), rule...).Err())
	g.Master().Client().Do(t.Context(), "acl", "setuser", user, "&lock:redlock:turn:*") // Redis 6.0 allows all channels
	p, err := redlock.Open([]string{"redis://" + user + ":secret@" + addr}, redlock.WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestReplicasDoNotFailAFirstTryLock(t *testing.T) {
	t.Parallel()
	g := healthy(t, 2)
	far := servers.Proxy(t, g.Master().Addr())
	far.Delay(50 * time.Millisecond)
	try := func(where, addr string) {
		for _, without := range [][]string{{"wait"}, {"wait", "publish"}, {"publish"}, nil} {
			p, name := openWithout(t, g, addr, without...), fmt.Sprint(where, " without ", without)
			began := time.Now()
			_, err := p.TryLock(t.Context(), name)
			assert.NoError(timing.Sensitive(t), err, name)
			t.Log(name, time.Since(began))
		}
	}
	try("near", g.Master().Addr())
	try("far", far.Addr())
	g.members[1].Freeze()
	try("with a frozen replica", g.Master().Addr())
}

func TestReplicasAndTheirSettingsAreChecked(t *testing.T) {
	t.Parallel()
	g := healthy(t, 3)
	master := g.Master()
	check := func(without ...string) *redlock.NodeHealth {
		h, err := openWithout(t, g, master.Addr(), without...).Check(t.Context())
		require.NoError(t, err)
		require.NotContains(timing.Sensitive(t), h.Nodes[0].Problem, "no answer")
		return h.Nodes[0]
	}
	advice := func(without ...string) string {
		n := check(without...)
		require.Empty(timing.Sensitive(t), n.Problem)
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
	g.members[1].Freeze()
	g.members[2].Freeze()
	require.Contains(t, check().Problem, "acknowledged no recent write")
}
