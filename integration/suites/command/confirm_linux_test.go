package command

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestInitAsksOnATerminal(t *testing.T) {
	for typed, want := range map[string]int{"y\n": cli.ExitOK, "\n": cli.ExitIncomplete, "n\n": cli.ExitIncomplete, "\x03": cli.ExitInterrupted} {
		ns := clitest.EmptyNodes(t, 3)
		c, on := clitest.OnConsole(t)
		r := clitest.Launch(t, ns, []string{"init"}, on)
		c.Shows("on these 3 nodes (keys that begin with \"lock:\"), or on servers that they replace. Is that so? [y/N]")
		c.Types(typed)
		require.Equal(t, want, clitest.Await(t, "the end of redlock", r.Ended), "%q", typed)
		for _, n := range ns.All() {
			_, marked := n.HGet("lock:redlock:node", "marker")
			require.Equal(t, want == cli.ExitOK, marked, "%q", typed)
		}
	}
}

func TestReleaseSaysForHowLongTheLockIsStillKept(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	value := token.New(time.Now(), "host-7")
	clitest.SetAll(ns, "lock:k", value, 20*time.Second)
	c, on := clitest.OnConsole(t)
	r := clitest.Launch(t, ns, []string{"release", "k", "--id", token.ID(value)}, on)
	c.Shows("Take the lock away from host-7? [y/N]")
	// The lock's holder renews it while the operator thinks.
	clitest.SetAll(ns, "lock:k", value, 10*time.Minute)
	c.Types("y\n")
	r.RequireExit(cli.ExitOK)
	c.Shows("free in at most 9m5")
}
