package command

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestTheCommandHasTheTerminalAndGivesItBack(t *testing.T) {
	c, console := clitest.OnConsole(t)
	r := clitest.Launch(t, redlocktest.Start(t, 3), underLock("k", "line"), clitest.InShell(`"$0" "$@"; read x; echo "then $x"`), console)
	c.Types("for the command\n")
	c.Shows(`line "for the command\n" <nil>`)
	c.Types("for the shell\n")
	c.Shows("then for the shell")
	r.RequireExit(0)
}

func TestCtrlCReachesTheCommandOnce(t *testing.T) {
	c, console := clitest.OnConsole(t)
	_, ws, r := launchProbed(t, 3, underLock("k", "probe", "w"), console)
	w := ws.next()
	c.Foreground(w.pid)
	c.Types("\x03")
	require.Equal(t, "interrupt", clitest.Await(t, "Ctrl-C", w.said))
	r.Signal(syscall.SIGUSR1)
	require.Equal(t, syscall.SIGUSR1.String(), clitest.Await(t, "the signal behind it", w.said), "Ctrl-C came twice")
	w.exit(9)
	r.RequireExit(9)
}

func TestCtrlZStopsTheJobAndItsShellContinuesIt(t *testing.T) {
	c, console := clitest.OnConsole(t)
	_, ws, r := launchProbed(t, 3, underLock("k", "probe", "w"),
		clitest.InShell(`set -m; "$0" "$@"; echo "stopped with $?"; fg; echo "ended with $?"`), console)
	w := ws.next()
	c.Foreground(w.pid)
	c.Types("\x1a")
	c.Shows("stopped with ")
	c.Foreground(w.pid)
	w.exit(9)
	c.Shows("ended with 9")
	r.RequireExit(0)
}

func TestRunAdvisesMoreNodesOnATerminal(t *testing.T) {
	c, console := clitest.OnConsole(t)
	r := clitest.Launch(t, redlocktest.Start(t, 1), clitest.RunTrue("k"), console)
	c.Shows("warning: a pool of one node")
	r.RequireExit(0)
}

// The pager is in redlock's process group, and uses the terminal while the command has it.
func TestAPagerSharesTheTerminalWithTheCommand(t *testing.T) {
	inBash := func(c *exec.Cmd) { c.Path = "/bin/bash" } // dash does not notice that a pager was continued
	for name, first := range map[string]string{"it reads": ":", "it sets modes": "stty -echo </dev/tty"} {
		t.Run(name, func(t *testing.T) {
			c, console := clitest.OnConsole(t)
			pager := `read line; ` + first + `; read key </dev/tty; echo "pager got $key"; cat`
			_, ws, r := launchProbed(t, 3, shellJob("run k", `read x; echo; $P job; read x; echo "job got $x"`),
				clitest.InShell(`set -m; "$0" "$@" | sh -c '`+pager+`'; echo "ended with $?"`), inBash, console)
			c.Types("first\nsecond\n")
			c.Shows("pager got second")
			ws.next().exit(0)
			c.Types("third\n")
			c.Shows("job got third")
			c.Shows("ended with 0")
			r.RequireExit(0)
		})
	}
}
