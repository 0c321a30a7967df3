package drill

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestADrillShowsItsWaitsOnATerminal(t *testing.T) {
	t.Parallel()
	c, on := clitest.OnConsole(t)
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "1m", "--nodes", clitest.List(clitest.EmptyNodes(t, 3))}, on)
	c.Shows("s for the nodes to vote")
	c.Types("\x03")
	r.RequireExit(cli.ExitInterrupted)
}

// ssh and sudo prompt on /dev/tty. A background process that reads there is stopped.
func TestACommandThatPromptsFailsWithItsOwnMessage(t *testing.T) {
	t.Parallel()
	var stderr strings.Builder
	_, on := clitest.OnConsole(t)
	r := clitest.Launch(t, nil, append(strings.Fields("drill one-node --settle 0 --cmd-timeout 20s"+roomy),
		"--nodes", clitest.List(redlocktest.Start(t, 3)), "--start-cmd", "true {node}",
		"--stop-cmd", "(read answer </dev/tty) 2>&- || { echo no passphrase for {node}; exit 7; }"),
		on, func(c *exec.Cmd) { c.Stdout, c.Stderr = nil, &stderr })
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, stderr.String(), `--stop-cmd for node 3 printed "no passphrase for 3"`)
}
