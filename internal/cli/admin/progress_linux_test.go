package admin

import (
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/redlocktest"
)

func TestReadyShowsItsWaitOnATerminal(t *testing.T) {
	t.Parallel()
	c, on := clitest.OnConsole(t)
	r := clitest.Launch(t, clitest.EmptyNodes(t, 3), []string{"ready", "--wait", "2m"}, on)
	c.Shows("s of 2m0s for votes: 0/3 vote, restart guard ends in ")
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
