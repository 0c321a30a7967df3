//go:build linux || darwin

package drill

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clitest.Main(m, Commands) }

func TestTheDrillKeepsItsPromises(t *testing.T) {
	needsQuiet(t)
	began := time.Now()
	r := clitest.Launch(t, nil, []string{"drill"})
	if !drillPasses(t, r) {
		return
	}
	out := r.Stdout.String()
	assert.Less(timing.Sensitive(t), time.Since(began), 30*time.Second)
	require.Empty(t, r.Stderr.String())

	// These texts must come in this order.
	at := 0
	for _, said := range []string{"acquired ", "margin ", "2: 2 nodes may forget", "refused ", "held by \"", "node 5 is stopped",
		"node 5 lost", "degraded ", "on 4 of 5 nodes, margin 1", "node 4 is stopped", "node 4 lost", "on 3 of 5 nodes, margin 0", "return",
		"restored ", "on 5 of 5 nodes, margin 2", "nodes 3 and 5 are stopped", "node 4 is frozen", "renewal failed",
		"not extended (granted by ", "needed 3):", "no answer within", "connection refused", "refused ", "LOST", "deadline", "before another client",
		"acquired ", "clean "} {
		i := strings.Index(out[at:], said)
		require.GreaterOrEqual(t, i, 0, "%q is missing after:\n%s", said, out[:at])
		at += i
	}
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

func TestADrillSkipsStepsThatStopTheUsersNodes(t *testing.T) {
	needsQuiet(t)
	ns := redlocktest.Start(t, 5)
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "1s", "--nodes", clitest.List(ns)})
	if !drillPasses(t, r) {
		return
	}
	require.Contains(t, r.Stdout.String(), "it skips the steps")
	require.Contains(t, r.Stdout.String(), "PASS 4 of 4 ")
	for _, n := range ns.All() {
		for _, k := range n.Keys() {
			require.NotContains(t, k, "drill-", "of its lock nothing stays")
		}
	}
}

func TestTheTourWaitsForANodeThatHasChangedSinceTheLastOne(t *testing.T) {
	needsQuiet(t)
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	args := []string{"drill", "--ttl", "1500ms", "--nodes", clitest.List(ns)}
	if drillPasses(t, clitest.Launch(t, nil, args)) {
		ns.Node(2).FlushAll()
		drillPasses(t, clitest.Launch(t, nil, args))
	}
}

func TestADrillThatCannotLockFails(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	ns.Node(1).Stop()
	r := clitest.Launch(t, nil, []string{"drill", "--ttl", "500ms", "--nodes", clitest.List(ns)})
	r.RequireExit(cli.ExitFailed)
	require.Contains(t, r.Stdout.String(), "FAIL 0 of 1 ")
	require.Contains(t, r.Stdout.String(), "acquire=FAIL")
	require.Contains(t, r.Stdout.String(), "connection refused")
}

// liveness has the promises of drills that say only that something happens in time.
var liveness = []string{"acquire", "fast", "held", "next", "one-away", "recover", "renew", "restore", "restored", "served", "two-away", "undo", "vote-back"}

var brokenPromise = regexp.MustCompile(`(?m)^\s*FAILED +([^\s:]+)`)

// drillPasses waits for a drill's end, and fails the test unless it has kept all promises.
func drillPasses(t testing.TB, r *clitest.Process) bool {
	t.Helper()
	code := r.Code()
	out := r.Stdout.String()
	notBegun := code == cli.ExitIncomplete && strings.Contains(out, "busy machine") && !brokenPromise.MatchString(out) &&
		strings.Contains(r.Stderr.String(), "the drill has not begun")
	if notBegun || code == cli.ExitFailed && onlyLate(out) {
		t = timing.Sensitive(t)
	}
	return assert.Zero(t, code, "%s%s", &r.Stdout, &r.Stderr)
}

// onlyLate returns whether a drill's output has broken promises, and all of them are of liveness.
func onlyLate(out string) bool {
	broken := brokenPromise.FindAllStringSubmatch(out, -1)
	taken := strings.Contains(out, string(redlock.LossTaken)) && slices.ContainsFunc(broken, func(m []string) bool { return m[1] == "held" || m[1] == "renew" })
	return len(broken) > 0 && !taken && !slices.ContainsFunc(broken, func(m []string) bool { return !slices.Contains(liveness, m[1]) })
}

// needsQuiet leaves a test out of the quick round, make test: a drill measures real time, and a busy machine breaks its promises.
func needsQuiet(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a drill in real time: make test-all")
	}
}
