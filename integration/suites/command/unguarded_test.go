//go:build linux || darwin

package command

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheGuardFlagTurnsTheGuardOn(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "0", "--wait", "30")

	_, errs := look(t, ns, nil, cli.ExitFailed, "ready")
	require.Contains(t, errs, "give --guard 0")
	for _, line := range []string{"run a -- true", "lead a -- true"} {
		clitest.Launch(t, ns, strings.Fields(line)).RequireExit(cli.ExitUsage, "give --guard 0")
	}
	_, errs = look(t, ns, nil, cli.ExitOK, "doctor")
	require.Contains(t, errs, "a check with --guard 0")
	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "0", "--wait", "30")

	look(t, ns, nil, cli.ExitOK, "ready", "--guard", "1s", "--failover", "0", "--wait", "30")
	require.Contains(t, markerOf(t, ns.Node(0)), "guard=1000")
}
