package command

import (
	"strings"
	"syscall"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestATerminalShowsTheWaitForAHolderUntilTheJobStarts(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	lock, err := rivalPool(t, ns).Lock(t.Context(), "k", redlock.WithLabel("host-7"))
	require.NoError(t, err)
	c, console := clitest.OnConsole(t)
	r := clitest.Launch(t, ns, []string{"run", "-w", "1h", "k", "--", "true"}, console)
	c.Shows(`s of 1h0m0s for the lock: held by "host-7"`)
	require.NoError(t, lock.Unlock(t.Context()))
	r.RequireExit(0)
	c.HasErased("for the lock: ")
}

func TestATerminalShowsTheWaitForARestartGuard(t *testing.T) {
	t.Parallel()
	c, console := clitest.OnConsole(t)
	r := clitest.Launch(t, clitest.EmptyNodes(t, 3), asLeader("k", "args"), console)
	c.Shows("s for the lock: 0/3 vote, restart delay ends in ")
	c.Types("\x03")
	r.RequireExit(cli.ExitInterrupted)
	c.Shows("redlock: not acquired")
	c.HasErased("s for the lock: ")
}

func TestAStoppedTerminalDelaysNeitherTheJobNorItsSignal(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	lock, err := rivalPool(t, ns).Lock(t.Context(), "k")
	require.NoError(t, err)
	c, console := clitest.OnConsole(t)
	r := clitest.Launch(t, ns, underLock("k", "probe", "job"), withProbes(ws), console)
	c.Shows("for the lock: held")
	c.Types("\x13") // Ctrl-S
	require.NoError(t, lock.Unlock(t.Context()))
	job := ws.next()
	r.Signal(syscall.SIGUSR1)
	clitest.Await(t, "the signal", job.said)
	c.Types("\x11")
	job.exit(0)
	r.RequireExit(0)
}

func TestRedlockWaitsForTheNodesToStoreAMinimumHold(t *testing.T) {
	t.Parallel()
	for _, comeBack := range []bool{true, false} {
		ns, ws := redlocktest.Start(t, 3), startProbes(t)
		c, console := clitest.OnConsole(t)
		r := clitest.Launch(t, ns, underLock("--min-hold 23h k", "probe", "job"), withProbes(ws), console)
		job := ws.next()
		blackHoleAll(ns, true)
		job.exit(3)
		c.Shows("for the nodes to store the --min-hold")
		if !comeBack {
			r.Signal(syscall.SIGTERM)
			c.Shows("warning: too few nodes have stored the --min-hold")
			r.RequireExit(3)
			continue
		}
		blackHoleAll(ns, false)
		r.RequireExit(3)
		require.GreaterOrEqual(t, holdingLong(ns, "k"), 2)
	}
}

func TestReadyShowsItsWaitOnATerminal(t *testing.T) {
	t.Parallel()
	c, on := clitest.OnConsole(t)
	r := clitest.Launch(t, clitest.EmptyNodes(t, 3), []string{"ready", "--wait", "2m"}, on)
	c.Shows("s of 2m0s for votes: 0/3 vote, restart delay ends in ")
	c.Types("\x03")
	r.RequireExit(cli.ExitInterrupted)
}

func TestATerminalShowsTheWaitForNodesThatHang(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	ns.Node(0).BlackHole(true)
	var consoles []*clitest.Console
	for _, args := range []string{"doctor", "list", "release k --id 1f0c9a3e"} {
		c, on := clitest.OnConsole(t)
		clitest.Launch(t, ns, strings.Fields(args), on)
		consoles = append(consoles, c)
	}
	for _, c := range consoles {
		c.Shows("s for the nodes to answer")
	}
}
