//go:build linux || darwin

package drill

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// drillTook matches the last line of named drills.
var drillTook = regexp.MustCompile(`(?m)^(PASS|FAIL|INCOMPLETE) (\d+) of (\d+) promises kept, (\d+) of (\d+) scenarios run, in [0-9.]+ s: (.*)$`)

func TestEveryScenarioKeepsItsPromises(t *testing.T) {
	t.Parallel()
	list, _ := clitest.Execute(t, cli.ExitOK, "drill", "list")
	require.Contains(t, list, "\nrestart ")
	for line := range strings.Lines(list) {
		name := strings.Fields(line)[0]
		t.Run(name, func(t *testing.T) {
			if !slices.Contains([]string{"restart", "failover", "paused-holder"}, name) {
				skipIfShort(t)
			}
			// The embedded nodes of contend take a whole processor under the race detector.
			if name != "contend" {
				t.Parallel()
			}
			testScenario(t, name)
		})
	}
}

func testScenario(t *testing.T, name string) {
	base := filepath.Join(t.TempDir(), name)
	r := launch(t, name+roomy, "--json", base+".json", "--report", base+".html", "--history", base+".jsonl")
	r.RequireExit(cli.ExitOK)
	out := r.Stdout.String()
	require.Regexp(t, `(?m)^1 of 1: `+name+`: `, out)
	require.Contains(t, drillTook.FindString(out), name+"=pass")
	require.NotContains(t, out, "FAILED")
	for _, l := range strings.Split(out, "\n") {
		require.LessOrEqual(t, len(l), 170, l)
	}

	played := readPlayed(t, base+".json")
	require.Len(t, played, 1)
	require.Equal(t, "pass", played[0].Verdict)
	require.Subset(t, played[0].Promises, []promise{{"exclusive", true}, {"fences", true}, {"honest", true}, {"clean", true}})
	require.Positive(t, played[0].Numbers.Faults, "it broke nothing")
	page := clitest.ReadFile(t, base+".html")
	require.Contains(t, page, "<h1>redlock drill: "+name+"</h1>")
	require.Contains(t, page, ">node 5</text>")
	switch name {
	case "contend":
		testReportOf(t, base+".jsonl")
	case "failover":
		locks := regexp.MustCompile(`client A locks +(\S+)`).FindAllStringSubmatch(out, -1)
		require.Len(t, locks, 2)
		require.NotEqual(t, locks[0][1], locks[1][1], "the fences of two keyspaces are compared")
	}
}

// testReportOf checks the page of a drill's history, together with another one.
func testReportOf(t *testing.T, path string) {
	paths := []string{path, clitest.TempFile(t, `{"at":1,"kind":"acquired","client":"Z","hold":"z","resources":["z"],"fence":1,"deadline":9}`)}
	out := filepath.Join(t.TempDir(), "page.html")
	clitest.Execute(t, cli.ExitOK, append([]string{"report", "-o", out, "--title", "Two histories"}, paths...)...)
	page := clitest.ReadFile(t, out)
	require.Contains(t, page, "<h1>Two histories</h1>")
	require.Contains(t, page, "client E")

	clitest.Execute(t, cli.ExitUsage, "report", paths[0])
	clitest.Execute(t, cli.ExitUsage, "report", "-o", out, paths[0]+".no")
}

// Without the restart guard, two clients get the lock. The scenario's own promise and the check of
// the history must both find that.
func TestTheDrillFindsALockWithoutARestartGuard(t *testing.T) {
	t.Parallel()
	for name, broken := range map[string]string{
		"restart":  "guarded: nobody gets the lock from nodes that may have forgotten it",
		"failover": "alone: when the only node fails over, nobody else gets the lock",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out := play(t, cli.ExitFailed, redlock.WithRestartGuard(0), name+roomy)
			require.Regexp(t, `FAILED +exclusive: two clients never had the lock at the same time`, out)
			require.Regexp(t, `FAILED +`+broken, out)
			require.Regexp(t, `(?m)^FAIL .* `+name+`=FAIL`, out)
		})
	}
}

// The files of a drill that was not finished must not look like a success.
func TestADrillThatWasNotFinishedIsNoSuccess(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	page, js := filepath.Join(t.TempDir(), "page.html"), filepath.Join(t.TempDir(), "out.json")
	r := clitest.Launch(t, nil, []string{"drill", "flush", "lost-reply", "--ttl", "500ms", "--nodes", clitest.List(ns), "--report", page, "--json", js})
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stdout.String(), "flush=INCOMPLETE lost-reply=skipped")
	text := clitest.ReadFile(t, page)
	require.Contains(t, text, "not finished")
	require.NotContains(t, text, `verdict good`)
	require.Contains(t, text, "1 of 2 skipped")
	require.Contains(t, text, "the scenario before it was not finished")
	text = clitest.ReadFile(t, js)
	require.NotContains(t, text, `"verdict": "pass"`)
	require.Contains(t, text, "lost-reply", "it was asked for, and not played")
}

func TestADrillOnTheUsersNodesTouchesOnlyItsOwnKeys(t *testing.T) {
	t.Parallel()
	ns := clitest.EmptyNodes(t, 3) // new ones would store a marker when the drill reads it
	for i, n := range ns.All() {
		n.RequirePassword(fmt.Sprintf("hunter%d", i))
		n.Set("lock:mine", "held", 0)
	}
	file := clitest.TempFile(t, ns.URLs()...)
	r := launch(t, "paused-holder lost-reply"+roomy, "--nodes-file", file)
	r.RequireExit(cli.ExitOK)
	require.NotContains(t, r.Stdout.String(), "hunter")
	for _, n := range ns.All() {
		held, _ := n.Get("lock:mine")
		require.Equal(t, "held", held, "a drill touched a key that is not its own")
		for _, k := range n.Keys() {
			require.True(t, k == "lock:mine" || strings.HasPrefix(k, "lock:drill:"), k)
		}
	}
}
