//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

// growth is a service with best effort on one server, and two new servers before it in the list.
// All pools and commands have their default settings.
type growth struct {
	*servers.Set
	t       *testing.T
	service *redlock.Pool
	held    *redlock.Lock // the service's lock on "account"
}

func startGrowth(t *testing.T) *growth {
	g := &growth{Set: servers.Start(t, 3), t: t}
	g.service = g.open(g.URLs()[2:], redlock.WithBestEffort())
	var err error
	g.held, err = g.service.Lock(t.Context(), "account", redlock.WithMaxWait(time.Minute))
	require.NoError(t, err)
	return g
}

func (g *growth) open(urls []string, opts ...redlock.Option) *redlock.Pool {
	p, err := redlock.Open(urls, append(opts, redlock.WithLogger(nil))...)
	require.NoError(g.t, err)
	g.t.Cleanup(func() { _ = p.Close() })
	return p
}

// redlock runs a command for all three servers, and returns its output.
func (g *growth) redlock(code int, line string) string {
	g.t.Helper()
	nodes := clitest.Env(cli.EnvNodes + "=" + strings.Join(g.URLs(), ","))
	p := clitest.Launch(g.t, nil, strings.Fields(line), nodes)
	p.RequireExit(code)
	return p.Stdout.String() + p.Stderr.String()
}

// data returns each server's keys, with their serialized values.
func (g *growth) data() (all []map[string]string) {
	for _, c := range g.Clients() {
		keys, err := c.Keys(g.t.Context(), "*").Result()
		require.NoError(g.t, err)
		values := map[string]string{}
		for _, key := range keys {
			values[key], err = c.Dump(g.t.Context(), key).Result()
			require.NoError(g.t, err)
		}
		all = append(all, values)
	}
	return all
}

// requireRefused checks that a pool and each command name the old server and both ways on, and
// that they change nothing.
func (g *growth) requireRefused() {
	t, before := g.t, g.data()
	cause := "node " + g.Server(2).Addr() + ": best-effort clients use this key prefix"
	for line, code := range map[string]int{
		"init --yes":                   cli.ExitIncomplete,
		"doctor":                       cli.ExitIncomplete,
		"ready":                        cli.ExitFailed,
		"run --wait 0 account -- true": cli.ExitUsage,
		"lead account -- true":         cli.ExitUsage,
	} {
		said := g.redlock(code, line)
		for _, part := range []string{cause, "another --prefix", "--guard 30s"} {
			require.Contains(t, said, part, line)
		}
	}
	require.Contains(t, g.redlock(cli.ExitIncomplete, "doctor --guard 30s"), "warning: "+cause)

	grown := g.open(g.URLs())
	_, err := grown.Lock(t.Context(), "account", redlock.WithMaxWait(2*time.Second))
	require.ErrorIs(t, err, redlock.ErrSettings)
	require.ErrorContains(t, err, cause)
	require.NoError(t, grown.Close())
	require.Equal(t, before, g.data(), "a refusal has changed the servers")
	require.NoError(t, g.held.Extend(t.Context()))
}

func TestGrowthIsRefusedAndWorksUnderAnotherPrefix(t *testing.T) {
	g := startGrowth(t)
	require.NoError(t, g.held.Unlock(t.Context()))
	require.Contains(t, g.redlock(cli.ExitIncomplete, "init --yes"), "best-effort clients")
	var err error
	g.held, err = g.service.TryLock(t.Context(), "account")
	require.NoError(t, err)
	g.requireRefused()

	g.redlock(cli.ExitOK, "init --yes --prefix quorum:")
	require.NotContains(t, g.redlock(cli.ExitOK, "doctor --prefix quorum:"), "best-effort")
	_, err = g.open(g.URLs(), redlock.WithKeyPrefix("quorum:")).TryLock(t.Context(), "account")
	require.NoError(t, err)
	require.NoError(t, g.held.Unlock(t.Context()))
	_, err = g.service.TryLock(t.Context(), "account")
	require.NoError(t, err)
}

func TestGrowthIsRefusedAfterAnInitOfTheNewServers(t *testing.T) {
	g := startGrowth(t)
	g.redlock(cli.ExitOK, "init --yes --nodes "+strings.Join(g.URLs()[:2], ","))
	g.requireRefused()
}

func TestGrowthWorksOnceTheServiceIsStoppedAndTheGuardIsNamed(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes the default restart delay")
	}
	for name, nameGuard := range map[string]func(*growth){
		"by the command": func(g *growth) {
			line := "ready --guard 30s --wait 2m --nodes " + strings.Join(g.URLs(), ",")
			clitest.Execute(g.t, cli.ExitOK, strings.Fields(line)...)
		},
		"by a pool": func(g *growth) {
			named := g.open(g.URLs(), redlock.WithRestartGuard(30*time.Second))
			_, err := named.Lock(g.t.Context(), "another", redlock.WithMaxWait(2*time.Minute))
			require.NoError(g.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGrowth(t)
			g.requireRefused()
			require.NoError(t, g.service.Close())
			nameGuard(g)
			l, err := g.open(g.URLs()).Lock(t.Context(), "account", redlock.WithMaxWait(time.Minute))
			require.NoError(t, err)
			require.Greater(t, l.Fence(), g.held.Fence())
			require.NotContains(t, g.redlock(cli.ExitOK, "init --yes"), "best-effort")
		})
	}
}
