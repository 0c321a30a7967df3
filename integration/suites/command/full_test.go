//go:build linux || darwin

package command

import (
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

func TestAFullServerThatLoadsNoScriptKeepsItsLockAndIsNoProxy(t *testing.T) {
	if p := servers.Preferred(t); p != servers.Processes {
		t.Skipf("not for the provider %s", p)
	}
	s := servers.Start(t, 1).Server(0)
	url := "redis://" + s.Imitate(servers.NoScriptLoadWhenFull)
	p, err := redlock.Open([]string{url}, redlock.WithBestEffort(), redlock.WithLogger(nil))
	require.NoError(t, err)
	defer p.Close()
	l := rig.MustLock(t, p, redlock.WithLabel("host-7"))
	require.NoError(t, s.Client().ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.NoError(t, s.Client().ClientKillByFilter(t.Context(), "TYPE", "normal").Err())
	rig.Succeeds(t, l.Extend(t.Context()))

	output := func(code int, args ...string) string {
		out, errs := clitest.Execute(t, code, append(args, "--nodes", url, "--best-effort")...)
		require.NotContains(t, out+errs, "proxy")
		return out + errs
	}
	require.Contains(t, output(cli.ExitOK, "list"), "host-7")
	require.Contains(t, output(cli.ExitOK, "inspect", "a"), "held by host-7")
	require.Contains(t, output(cli.ExitIncomplete, "doctor"), "used memory")

	require.NoError(t, s.Client().ScriptFlush(t.Context()).Err())
	require.Contains(t, output(cli.ExitIncomplete, "doctor"), "used memory")
}
