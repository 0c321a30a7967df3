//go:build linux || darwin

package command

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// inside runs a command under a lock, and in it another one under another lock. Flags may have
// keys.
func inside(t *testing.T, ns *redlocktest.Nodes, outer, inner string) *clitest.Process {
	t.Helper()
	file := clitest.TempFile(t, ns.URLs()...)
	command := underLock("--nodes-file "+file+" "+inner, "args", "ran")
	return clitest.Launch(t, ns, append(append([]string{"run"}, strings.Fields(outer)...), append([]string{"--", os.Args[0]}, command...)...))
}

func TestARunInsideARunDoesNotWaitForItself(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, c := range []struct{ outer, inner, refused string }{
		{"a", "a", `"a"`},
		{"a", "-n -E 0 a", `"a"`}, // no success: nothing would ever run
		{"a b", "c b", `"b"`},
		{"-s a", "a", `"a"`},
		{"-s a", "-s a", `"a"`}, // a writer may wait between them
		{"a", "b", ""},
		{"a", "--prefix other: --guard 0 a", ""},
	} {
		r := inside(t, ns, c.outer, c.inner)
		if c.refused == "" {
			r.RequireExit(0)
			require.Contains(t, r.Stdout.String(), "ran", c)
			continue
		}
		r.RequireExit(cli.ExitUsage, "already holds "+c.refused)
		require.Empty(t, r.Stdout.String(), c)
	}
	r := clitest.Launch(t, ns, []string{"run", "a", "--", os.Args[0], "run", "b", "--", "true"})
	r.RequireExit(cli.ExitUsage, "does not get "+cli.EnvNodes)
	requireFree(t, ns, "lock:a", "lock:b", "lock:c")
}

// A daemon has the environment of a lock that has ended. One node may still have its token.
func TestTheEnvironmentOfALockThatHasEndedDoesNotMatter(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	const value = "AAAAAAAAAAAAAAAAAAAAAA 1700000000000 host:1"
	ns.Node(0).Set("lock:a", value, time.Minute)
	r := clitest.Launch(t, ns, underLock("-n a", "exit", "0"), clitest.Env(cli.EnvOuter+"="+token.ID(value)))
	r.RequireExit(0)

	ns.Node(1).Set("lock:a", value, time.Minute)
	r = clitest.Launch(t, ns, underLock("-n a", "exit", "0"), clitest.Env(cli.EnvOuter+"=another\n"+token.ID(value)))
	r.RequireExit(cli.ExitUsage)
}
