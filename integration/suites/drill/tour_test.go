//go:build linux || darwin

package drill

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheDrillKeepsItsPromises(t *testing.T) {
	skipIfShort(t)
	began := time.Now()
	r := clitest.Launch(t, nil, []string{"drill"})
	r.RequireExit(cli.ExitOK)
	out := r.Stdout.String()
	assert.Less(t, time.Since(began), 30*time.Second)
	require.Empty(t, r.Stderr.String())

	// These texts must come in this order.
	at := 0
	for _, said := range []string{"acquired ", "margin ", "2: 2 nodes may forget", "refused ", "held by \"", "node 5 is stopped",
		"node 5 lost", "degraded ", "on 4 of 5 nodes, margin 1", "node 4 is stopped", "node 4 lost", "on 3 of 5 nodes, margin 0", "return",
		"restored ", "on 5 of 5 nodes, margin 2", "nodes 3 and 5 are stopped", "node 4 is frozen", "renewal failed",
		"not extended", "client B tries", "refused  ", "LOST", "deadline", "before another client", "acquired ", "clean "} {
		i := strings.Index(out[at:], said)
		require.GreaterOrEqual(t, i, 0, "%q is missing after:\n%s", said, out[:at])
		at += i
	}
	// A renewal has failed once three nodes have, which may be before the others grant it. So only
	// the reasons are certain.
	_, reasons, _ := strings.Cut(out, "not extended")
	reasons, _, _ = strings.Cut(reasons, "client B tries")
	require.Contains(t, reasons, "node 4: no answer within")
	require.Contains(t, reasons, "connection refused")
	require.NotContains(t, out, "\x1b", "colours in a pipe")
	require.NotContains(t, out, "FAIL")

	lines := strings.Split(strings.TrimSpace(out), "\n")
	require.Regexp(t, `^PASS 9 of 9 promises kept in [0-9.]+ s:( [a-z-]+=pass){9}$`, lines[len(lines)-1])
	for _, l := range lines[:len(lines)-1] {
		require.LessOrEqual(t, len(l), 120, l)
	}
	column := regexp.MustCompile(`^ +[0-9]+\.[0-9]{3}  .{26}(  \S|$)`)
	for _, l := range regexp.MustCompile(`(?m)^ +[0-9]+\.[0-9]{3} .*$`).FindAllString(out, -1) {
		require.True(t, len(l) < 35 || column.MatchString(l), "not aligned: %q", l)
	}
}

// tour plays the drill without a name on the user's nodes. It must keep its promises.
func tour(t *testing.T, ns *redlocktest.Nodes) string {
	t.Helper()
	return play(t, cli.ExitOK, redlock.WithNodeTimeout(time.Second), "--ttl 4s --nodes "+clitest.List(ns))
}

func TestADrillSkipsStepsThatStopTheUsersNodes(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 5)
	out := tour(t, ns)
	require.Contains(t, out, "it skips the steps")
	require.Contains(t, out, `held by "client A"`)
	require.Contains(t, out, "PASS 4 of 4 ")
	for _, n := range ns.All() {
		for _, k := range n.Keys() {
			require.NotContains(t, k, "drill-", "of its lock nothing stays")
		}
	}
}

func TestTheTourWaitsForANodeThatHasChangedSinceTheLastOne(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	tour(t, ns)
	ns.Node(2).FlushAll()
	tour(t, ns)
}

func TestADrillRunsOnAnEvenNumberOfNodes(t *testing.T) {
	t.Parallel()
	tour(t, redlocktest.Start(t, 4))
}

func TestADrillThatCannotLockFails(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	ns.Node(1).Stop()
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "500ms", "--nodes", clitest.List(ns)})
	r.RequireExit(cli.ExitFailed)
	require.Contains(t, r.Stdout.String(), "FAIL 0 of 1 ")
	require.Contains(t, r.Stdout.String(), "acquire=FAIL")
	require.Contains(t, r.Stdout.String(), "connection refused")
}

func TestAnInterruptedTourPrintsNoCleanUpAndNoSummary(t *testing.T) {
	skipIfShort(t)
	// Unlike a buffer, a file can be read while the drill writes.
	stdout, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer stdout.Close()
	printed := func() string {
		text, err := os.ReadFile(stdout.Name())
		assert.NoError(t, err)
		return string(text)
	}
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "10s"}, func(c *exec.Cmd) { c.Stdout = stdout })
	require.Eventually(t, func() bool { return strings.Contains(printed(), "node 5 is stopped") }, clitest.Patience, 5*time.Millisecond)
	r.Signal(os.Interrupt)
	r.RequireExit(cli.ExitInterrupted, "the drill was interrupted")
	require.NotRegexp(t, `is started|acquire:|promises kept`, printed())
}
