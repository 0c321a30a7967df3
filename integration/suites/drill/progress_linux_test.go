package drill

import (
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
)

func TestADrillShowsItsWaitsOnATerminal(t *testing.T) {
	t.Parallel()
	c, on := clitest.OnConsole(t)
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "1m", "--nodes", clitest.List(clitest.EmptyNodes(t, 3))}, on)
	c.Shows("s for the nodes to vote")
	c.Types("\x03")
	r.RequireExit(cli.ExitInterrupted)
}
