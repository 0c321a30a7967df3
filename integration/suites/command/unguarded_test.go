//go:build linux || darwin

package command

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheGuardFlagTurnsTheGuardOn(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "0", "--wait", "30")

	_, errs := look(t, ns, nil, cli.ExitFailed, "ready")
	require.Contains(t, errs, "add --best-effort")
	for _, line := range []string{"run a -- true", "lead a -- true"} {
		clitest.Launch(t, ns, strings.Fields(line)).RequireExit(cli.ExitUsage, "add --best-effort")
	}
	_, errs = look(t, ns, nil, cli.ExitOK, "doctor")
	require.Contains(t, errs, "a check with --guard 0")
	_, errs = look(t, ns, nil, cli.ExitIncomplete, "init", "--yes")
	require.Contains(t, errs, "best-effort clients use this key prefix")
	look(t, ns, nil, cli.ExitFailed, "ready")
	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "0", "--wait", "30")

	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "1s", "--failover", "0", "--wait", "30")
	require.Contains(t, markerOf(t, ns.Node(0)), "guard=1000")
}

func TestCommandsWorkWithBestEffort(t *testing.T) {
	ns := clitest.EmptyNodes(t, 1)
	launch := func(line string, code int, says ...string) {
		t.Helper()
		clitest.Launch(t, ns, strings.Fields(line)).RequireExit(code, says...)
	}
	lines := []string{"init", "doctor", "ready --wait 30", "run a -- true", "lead a -- true", "list", "inspect a", "release a --id 1f0c9a3e --yes"}
	for _, line := range lines {
		name, rest, _ := strings.Cut(line, " ")
		launch(name+" --best-effort "+rest, cli.ExitOK)
	}
	_, errs := look(t, ns, nil, cli.ExitOK, "list")
	require.Empty(t, errs, "best-effort clients have used these nodes")
	launch("run --guard 30s --best-effort a -- true", cli.ExitUsage, "exclude each other")

	t.Setenv(cli.EnvBestEffort, "1")
	launch("run a -- true", cli.ExitOK)
	launch("ready --guard 30s", cli.ExitUsage, "--best-effort=false")
	launch("run --best-effort=false a -- true", cli.ExitUsage, "add --best-effort")
	require.Empty(t, ns.Node(0).Client().HGet(t.Context(), "lock:redlock:node", "marker").Val())

	launch("ready --best-effort=false --guard 1s --failover 0 --wait 30", cli.ExitOK)
	launch("run a -- true", cli.ExitUsage, "its clients have --guard")
	t.Setenv(cli.EnvBestEffort, "perhaps")
	launch("list", cli.ExitUsage, cli.EnvBestEffort)
}
