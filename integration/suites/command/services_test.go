//go:build linux || darwin

package command

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

func TestBestEffortCommandsWorkWithoutTimeInScripts(t *testing.T) {
	if p := servers.Preferred(t); p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	url := "redis://" + servers.Start(t, 1).Server(0).Imitate(servers.Serverless)
	withFlags := func(args ...string) []string {
		return append(args, "--nodes", url, "--best-effort", "--prefix", "{lock}:")
	}
	output := func(args ...string) string {
		out, _ := clitest.Execute(t, cli.ExitOK, withFlags(args...)...)
		return out
	}
	_, refusal := clitest.Execute(t, cli.ExitIncomplete, "init", "--yes", "--nodes", url, "--prefix", "{lock}:")
	require.Contains(t, refusal, "use --best-effort")
	require.NotContains(t, output("doctor"), "advice")
	output("ready")
	clitest.Launch(t, nil, append(withFlags("run", "a"), "--", "true")).RequireExit(cli.ExitOK)

	p, err := redlock.Open([]string{url}, redlock.WithBestEffort(), redlock.WithKeyPrefix("{lock}:"),
		redlock.WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	l, err := p.TryLock(t.Context(), "a", redlock.WithLabel("host-7"), redlock.WithTTL(time.Minute))
	require.NoError(t, err)
	require.Contains(t, output("list"), "host-7")
	require.Contains(t, output("inspect", "a"), "held by host-7")
	h, err := p.Inspect(t.Context(), "a")
	require.NoError(t, err)
	require.Contains(t, output("release", "a", "--id", h.Holders[0].ID, "--yes"), "revoked")
	require.ErrorContains(t, l.Extend(t.Context()), "revoked")
}
