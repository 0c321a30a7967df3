//go:build linux || darwin

package command

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// holdingLong returns how many nodes keep a key for most of a day.
func holdingLong(ns *redlocktest.Nodes, key string) (count int) {
	for _, n := range ns.All() {
		if n.TTL("lock:"+key) > 12*time.Hour {
			count++
		}
	}
	return count
}

func TestAMinimumHoldOutlivesRedlockHoweverTheJobEnds(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	for key, code := range map[string]int{"done": 0, "failed": 3, "terminated": 0} {
		r := clitest.Launch(t, ns, underLock("--min-hold 23h "+key, "probe", "job"), withProbes(ws))
		job := ws.next()
		if key == "terminated" {
			r.Signal(syscall.SIGTERM)
			clitest.Await(t, "TERM", job.said)
		}
		job.exit(code)
		r.RequireExit(code)
		require.GreaterOrEqual(t, holdingLong(ns, key), 2, key)
	}
	clitest.Launch(t, ns, clitest.RunTrue("--min-hold 23h done")).RequireExit(cli.ExitHeld)
}

func TestAJobThatCannotStartLeavesNoLongHold(t *testing.T) {
	t.Parallel()
	ns, script := redlocktest.Start(t, 3), filepath.Join(t.TempDir(), "job")
	clitest.WriteScript(t, script, foreignProgram)
	require.NotZero(t, clitest.Launch(t, ns, []string{"run", "--min-hold", "23h", "k", "--", script}).Code())
	require.Zero(t, holdingLong(ns, "k"))
}

func TestAMinimumHoldSitsOutTheRestartGuard(t *testing.T) {
	t.Parallel()
	ns := clitest.EmptyNodes(t, 3)
	clitest.Launch(t, ns, clitest.RunTrue("-n --min-hold 1h --prefix other: k")).RequireExit(cli.ExitNoQuorum)
	const flags = " 12s --ttl 5s --guard 5s --failover 0 " // silent nodes would get 4 s
	for _, r := range []*clitest.Process{
		clitest.Launch(t, ns, clitest.RunTrue("--min-hold"+flags+"k")),
		clitest.Launch(t, ns, clitest.RunTrue("--once"+flags+"l")),
	} {
		r.RequireExit(cli.ExitOK)
	}
}
