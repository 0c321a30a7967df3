//go:build linux || darwin

package command

import (
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestReadyAsksOneNodeOrAll(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	out, errs := look(t, ns, nil, cli.ExitOK, "ready", "--wait", "30")
	require.Equal(t, "all 3 nodes vote\n", out+errs)

	_, errs = look(t, ns, nil, cli.ExitFailed, "ready", "--wait", "1h", "--guard", "1m")
	require.Contains(t, errs, "its clients have ")

	ns.Node(0).FlushAll()
	look(t, ns, nil, cli.ExitFailed, "ready")
	look(t, ns, nil, cli.ExitFailed, "ready", "--node", ns.URLs()[0])

	ns.Node(1).Fail(redlocktest.OOM, "evalsha")
	look(t, ns, nil, cli.ExitFailed, "ready", "--node", ns.URLs()[1])

	ns.Node(1).Stop()
	look(t, ns, nil, cli.ExitOK, "ready", "--node", ns.URLs()[2], "--wait", "30")
}

func TestReadyFoundsAKeyspaceWithTheSettingsOfItsFlags(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	out, errs := look(t, ns, nil, cli.ExitOK, "ready", "--wait", "30s", "--guard", "1s", "--failover", "0", "--quorum", "3")
	require.Equal(t, "all 3 nodes vote\n", out+errs, "off a terminal, a wait shows nothing")
	require.Contains(t, markerOf(t, ns.Node(0)), "n=3 k=3 guard=1000 failover=0")
}

func TestReadyRefusesBadArgumentsBeforeItChangesANode(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	for arg, says := range map[string]string{
		"--node=127.0.0.1:1":                 "not in the list",
		"--node=":                            "not in the list", // an unset variable
		"--node=secret@127.0.0.1:1":          "has a login or a password",
		"--node=redis://:secret@127.0.0.1:1": "has a login or a password",
		"redis://:secret@127.0.0.1:1":        "takes no arguments",
		"--wait=-1":                          "negative",
		"--guard=-1s":                        "negative",
		"--quorum=1":                         "leave it out for a majority",
	} {
		_, errs := look(t, ns, nil, cli.ExitUsage, "ready", arg)
		require.Contains(t, errs, says)
		require.NotContains(t, errs, "secret")
	}
	require.Zero(t, ns.Node(0).Client().Exists(t.Context(), stateKey).Val())
}

// With --nodes in place of --node, a restarted server would get a keyspace of its own, and a vote
// in it.
func TestReadyRefusesOneOfTheEnvironmentsNodesAsTheWholeList(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	t.Setenv(cli.EnvNodes, clitest.List(ns))
	_, errs := clitest.Execute(t, cli.ExitUsage, "ready", "--nodes", ns.URLs()[0])
	require.Contains(t, errs, "give --node")
	require.Zero(t, ns.Node(0).Client().Exists(t.Context(), stateKey).Val())

	for _, other := range []string{ns.URLs()[0], ns.URLs()[1] + " " + ns.URLs()[2]} {
		t.Setenv(cli.EnvNodes, other)
		clitest.Execute(t, cli.ExitFailed, "ready", "--nodes", ns.URLs()[0])
	}
}
