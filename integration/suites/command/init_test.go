//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// tryOnce starts a command under a lock, without waiting for the lock.
func tryOnce(t *testing.T, ns *redlocktest.Nodes, flags string) *clitest.Process {
	t.Helper()
	return clitest.Launch(t, ns, clitest.RunTrue("k --wait 0 "+flags))
}

func TestAfterInitTheFirstLockTakesNoWait(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	tryOnce(t, ns, "").RequireExit(cli.ExitNoQuorum, "redlock init")

	out, _ := clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", clitest.List(ns))
	require.Equal(t, 3, strings.Count(out, "grants locks as soon as the first client connects\n"))
	require.Contains(t, out, "node 3 ("+ns.Node(2).Addr()+")")
	tryOnce(t, ns, "").RequireExit(cli.ExitOK)
	tryOnce(t, ns, "--prefix mine:").RequireExit(cli.ExitNoQuorum) // another keyspace
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--prefix", "mine:", "--nodes", clitest.List(ns))
	tryOnce(t, ns, "--prefix mine:").RequireExit(cli.ExitOK)
}

func TestNodesThatInitHasMarkedAreNotDoubted(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	look(t, ns, nil, cli.ExitOK, "init", "--yes")
	for _, args := range [][]string{{"list"}, {"inspect", "k"}} {
		_, errs := look(t, ns, nil, cli.ExitOK, args...)
		require.Empty(t, errs)
		_, errs = look(t, ns, nil, cli.ExitOK, append(args, "--prefix", "other:")...)
		require.Contains(t, errs, "are they the right ones?")
	}
}

func TestInitThatRefusesChangesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*redlocktest.Node)
		args  []string
		code  int
		want  string
	}{
		"a lock is there":  {func(n *redlocktest.Node) { n.Set("lock:held", "token", time.Minute) }, []string{"--yes"}, cli.ExitIncomplete, "lock:held"},
		"a node is away":   {(*redlocktest.Node).Stop, []string{"--yes"}, cli.ExitIncomplete, "connection refused"},
		"nobody to ask":    {func(*redlocktest.Node) {}, nil, cli.ExitUsage, "give --yes"},
		"a wrong password": {func(n *redlocktest.Node) { n.RequirePassword("other") }, []string{"--yes"}, cli.ExitIncomplete, "NOAUTH"},
	} {
		t.Run(name, func(t *testing.T) {
			ns := clitest.EmptyNodes(t, 3)
			urls := clitest.List(ns)
			c.spoil(ns.Node(2))
			out, errs := clitest.Execute(t, c.code, append([]string{"init", "--nodes", urls}, c.args...)...)
			require.Contains(t, errs, c.want)
			require.Empty(t, out)
			for _, n := range ns.All() {
				require.NotContains(t, n.Keys(), "lock:redlock:node")
			}
		})
	}
	t.Setenv(cli.EnvNodes, "")
	_, errs := clitest.Execute(t, cli.ExitUsage, "init", "--yes")
	require.Contains(t, errs, cli.EnvNodes)
}

// Node 3 has lost its data, and its clients use three nodes. If init marked it alone, it would vote although it has forgotten their locks.
func TestInitRefusesASingleNodeOfAKeyspaceInUse(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	tryOnce(t, ns, "").RequireExit(cli.ExitOK)
	ns.Node(2).FlushAll()
	tryOnce(t, ns, "").RequireExit(cli.ExitOK) // its client writes a nonce there
	require.Eventually(t, func() bool {
		tryOnce(t, ns, "").Code()
		return len(ns.Node(2).Keys()) > 0
	}, 10*time.Second, 10*time.Millisecond)
	clitest.Execute(t, cli.ExitIncomplete, "init", "--yes", "--nodes", ns.URLs()[2])
}

func TestAfterInitAPartOfTheListRunsNothing(t *testing.T) {
	ns := clitest.EmptyNodes(t, 3)
	clitest.Execute(t, cli.ExitOK, "init", "--yes", "--nodes", clitest.List(ns))
	before := markerOf(t, ns.Node(0))
	r := tryOnce(t, ns, "--nodes "+ns.Node(0).Addr())
	require.NotEqual(t, cli.ExitOK, r.Code(), r.Stderr.String())
	require.Contains(t, r.Stderr.String(), "redlock init was given 3 nodes, this pool has 1")
	require.Equal(t, before, markerOf(t, ns.Node(0)))
}
