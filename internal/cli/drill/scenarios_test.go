//go:build linux || darwin

package drill

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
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
	"github.com/stretchr/testify/require"
)

// drillTook matches the last line of named drills.
var drillTook = regexp.MustCompile(`(?m)^(PASS|FAIL|INCOMPLETE) (\d+) of (\d+) promises kept, (\d+) of (\d+) scenarios run, in [0-9.]+ s: (.*)$`)

// readPlayed reads what --json wrote.
func readPlayed(t *testing.T, path string) []outcomeJSON {
	t.Helper()
	var all struct{ Scenarios []outcomeJSON }
	require.NoError(t, json.Unmarshal([]byte(clitest.ReadFile(t, path)), &all))
	return all.Scenarios
}

// Scenarios wait most of the time, so some run at the same time, each in its own process.
func TestEveryScenarioKeepsItsPromises(t *testing.T) {
	needsQuiet(t)
	t.Parallel()
	dir := t.TempDir()
	start := func(sc scenario) *clitest.Process {
		ttl := "1500ms"
		if sc.name == "lost-reply" {
			ttl = "3s" // it promises to be faster than the TTL
		}
		return clitest.Launch(t, nil, []string{"drill", sc.name, "--ttl", ttl, "--node-timeout", "375ms", "--json", filepath.Join(dir, sc.name+".json"),
			"--report", filepath.Join(dir, sc.name+".html"), "--history", filepath.Join(dir, sc.name+".jsonl")})
	}
	const atOnce = 5
	var all []*clitest.Process
	longest := slices.Clone(scenarios) // the longest first, so that the test ends earlier
	slices.SortStableFunc(longest, func(a, b scenario) int {
		return int(b.estimate(drillNodes, time.Second, 0) - a.estimate(drillNodes, time.Second, 0))
	})
	for i, sc := range longest {
		for len(all) < min(i+atOnce, len(longest)) {
			all = append(all, start(longest[len(all)]))
		}
		if !drillPasses(t, all[i]) {
			continue // a later one may have broken a promise of safety
		}
		out := all[i].Stdout.String()
		require.Regexp(t, `^1 of 1: `+sc.name+`: `, out)
		require.Contains(t, drillTook.FindString(out), sc.name+"=pass")
		require.NotContains(t, out, "FAILED")
		for _, l := range strings.Split(out, "\n") {
			require.LessOrEqual(t, len(l), 170, l)
		}

		played := readPlayed(t, filepath.Join(dir, sc.name+".json"))
		require.Len(t, played, 1)
		require.Equal(t, "pass", played[0].Verdict)
		for _, always := range []string{"exclusive", "fences", "honest", "clean"} {
			kept := func(p promiseJSON) bool { return p.Name == always && p.Kept }
			require.True(t, slices.ContainsFunc(played[0].Promises, kept), "%s: %s", sc.name, always)
		}
		if len(sc.needs) > 0 || sc.name == "contend" {
			require.Positive(t, played[0].Numbers.Faults, "%s broke nothing", sc.name)
		}
		page := clitest.ReadFile(t, filepath.Join(dir, sc.name+".html"))
		require.Contains(t, page, "<h1>redlock drill: "+sc.name+"</h1>")
		require.Contains(t, page, ">node 5</text>")
	}
	if !timing.Failed(t) {
		testReportOf(t, filepath.Join(dir, "majority.jsonl"), filepath.Join(dir, "contend.jsonl"))
	}
}

// testReportOf checks the page of histories from drills.
func testReportOf(t *testing.T, paths ...string) {
	t.Helper()
	out := filepath.Join(t.TempDir(), "page.html")
	clitest.Execute(t, cli.ExitOK, append([]string{"report", "-o", out, "--title", "Two drills"}, paths...)...)
	page := clitest.ReadFile(t, out)
	require.Contains(t, page, "<h1>Two drills</h1>")
	require.Contains(t, page, "client E")

	clitest.Execute(t, cli.ExitUsage, "report", paths[0])
	clitest.Execute(t, cli.ExitUsage, "report", "-o", out, paths[0]+".no")
}

func TestAReportOfAWrongHistoryFails(t *testing.T) {
	dir := t.TempDir()
	h, err := redlocktest.OpenHistory(filepath.Join(dir, "h"))
	require.NoError(t, err)
	for _, c := range []string{"A", "B"} {
		h.Add(redlocktest.Record{Kind: redlocktest.Acquired, Client: c, Hold: c, Resources: []string{"r"}, Fence: 1, Deadline: h.Now() + time.Minute})
		h.Add(redlocktest.Record{Kind: redlocktest.Checked, Client: c, Hold: c, Resources: []string{"r"}})
	}
	h.Add(redlocktest.Record{Kind: redlocktest.Checked, Client: "A", Hold: "A", Resources: []string{"r"}})
	require.NoError(t, h.Close())
	out := filepath.Join(dir, "page.html")
	clitest.Execute(t, cli.ExitFailed, "report", "-o", out, filepath.Join(dir, "h"))
	page := clitest.ReadFile(t, out)
	require.Contains(t, page, "Violation 1: exclusive")
}

// failsWithoutGuard plays a scenario without the restart guard, requires that the history shows two owners, and returns the output.
func failsWithoutGuard(t *testing.T, name string) string {
	needsQuiet(t)
	t.Parallel()
	o := drillOptions{names: []string{name}, ttl: time.Second, commands: nodeCommands{timeout: time.Minute},
		opts: []redlock.Option{redlock.WithRestartGuard(0)}}
	var out strings.Builder
	exit := &cli.ExitError{}
	if err := o.run(t.Context(), &out); err != nil {
		require.ErrorAs(t, err, &exit)
	}
	require.Equal(timing.Sensitive(t), cli.ExitFailed, exit.Code, "the rival has to come within the TTL:\n%s", &out)
	require.Regexp(t, `FAILED +exclusive: two clients never had the lock at the same time`, out.String())
	require.Contains(t, out.String(), name+"=FAIL")
	return out.String()
}

// Without the restart guard, two clients get the lock. The scenario's own promise and the check of the history must both find that.
func TestTheDrillFindsALockWithoutARestartGuard(t *testing.T) {
	out := failsWithoutGuard(t, "restart")
	require.Contains(t, out, "FAIL ")
	require.Regexp(t, `FAILED +guarded: nobody gets the lock from nodes that have forgotten it`, out)
	require.False(t, onlyLate(out+"FAILED held: late as well"), "two owners would get a second try")
}

// If a promoted replica votes at once, a second client gets the lock.
func TestTheDrillFindsALockThatTrustsAPromotedReplica(t *testing.T) {
	out := failsWithoutGuard(t, "failover")
	require.Regexp(t, `FAILED +alone: when the only node fails over, nobody else gets the lock`, out)
}

func TestABrokenPromiseFailsTheDrill(t *testing.T) {
	played := outcome{name: "x", results: []result{{"a", "a", true}, {"b", "b", false}}}
	o := drillOptions{}
	err := o.finish(t.Context(), newTimeline(io.Discard, nil), []outcome{played, {name: "y", results: []result{{"c", "c", true}}}}, 0)
	var exit *cli.ExitError
	require.ErrorAs(t, err, &exit)
	require.Equal(t, cli.ExitFailed, exit.Code)
	played.results = played.results[:1]
	require.NoError(t, o.finish(t.Context(), newTimeline(io.Discard, nil), []outcome{played}, 0))
}

func TestAScenarioStopsNoMoreNodesThanItMay(t *testing.T) {
	f, err := startEmbedded()
	require.NoError(t, err)
	defer f.Close()
	s := newScenarioRun(t.Context(), newTimeline(io.Discard, nil), f, time.Second, 0, redlocktest.NewHistory(), "")
	s.maxStopped = 2
	require.ErrorContains(t, s.stop(4, 3, 2), "may stop 2 at most")
	require.Len(t, s.stopped, 2)
	_, err = f.hasKey(t.Context(), 2, "k")
	require.NoError(t, err)
	require.NotEmpty(t, f.(*embeddedNodes).nodes.Node(2).RunID(), "it was stopped all the same")

	// An interrupted drill starts the nodes again.
	ctx, cancel := context.WithCancel(t.Context())
	s.ctx = ctx
	cancel()
	require.NoError(t, s.startStopped())
	for _, n := range f.(*embeddedNodes).nodes.All() {
		require.NotEmpty(t, n.RunID())
	}
}

// The files of a drill that was not finished must not look like a success.
func TestADrillThatWasNotFinishedIsNoSuccess(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).Stop()
	page, js := filepath.Join(t.TempDir(), "page.html"), filepath.Join(t.TempDir(), "out.json")
	r := clitest.Launch(t, nil, []string{"drill", "flush", "lost-reply", "--ttl", "500ms", "--nodes", clitest.List(ns), "--report", page, "--json", js})
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stdout.String(), "flush=INCOMPLETE lost-reply=skipped")
	text := clitest.ReadFile(t, page)
	require.Contains(t, text, "not finished")
	require.NotContains(t, text, `verdict good`)
	require.Contains(t, text, "Skipped lost-reply (the scenario before it was not finished)")
	text = clitest.ReadFile(t, js)
	require.NotContains(t, text, `"verdict": "pass"`)
	require.Contains(t, text, "lost-reply", "it was asked for, and not played")
}

func TestScenariosAreListedAndDescribed(t *testing.T) {
	for _, args := range [][]string{{"drill", "list"}, {"drill", "--list"}} {
		out, _ := clitest.Execute(t, cli.ExitOK, args...)
		for _, sc := range scenarios {
			require.Regexp(t, `(?m)^`+sc.name+` +[a-z]`, out)
		}
	}
	docs := clitest.ReadFile(t, "../../../docs/command.md")
	for _, sc := range scenarios {
		require.Contains(t, docs, "\n| `"+sc.name+"` |", "docs/command.md leaves it out")
	}
}

func TestBadInputOfADrillSaysWhatToDo(t *testing.T) {
	nodes := "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"
	both := func(c string) string { return "--stop-cmd|" + c + "|--start-cmd|" + c }
	for args, want := range map[string]string{
		"nonsense":                                                                "some of one-node, two-nodes",
		"one-node|--ttl|1ms":                                                      "from 500ms to 1m0s",
		"one-node|--node-timeout|1s":                                              "a quarter of --ttl",
		"one-node|--settle|-1s":                                                   "must not be negative",
		"one-node|--report|none/such/page.html":                                   "--report: open none/such/page.html",
		"one-node|" + both("x {node}"):                                            "name them with --nodes or --nodes-file",
		both("x {node}"):                                                          "name them with --nodes or --nodes-file",
		both("x {node}") + "|--nodes|" + nodes:                                    "are for named scenarios",
		"one-node|--nodes|":                                                       "the list of nodes is empty",
		"one-node|--nodes|" + nodes:                                               "give it --stop-cmd and --start-cmd",
		"clock|--nodes|" + nodes:                                                  "run it without --nodes",
		"failover|--nodes|" + nodes:                                               "give it --failover-cmd",
		"failover|--nodes|" + nodes + "|--failover-cmd|x":                         "use {node}",
		"flush|--nodes|127.0.0.1:1":                                               "three nodes at least",
		"majority|--nodes|" + nodes + "|" + both("x {node}"):                      "give --allow-outage",
		"one-node|--nodes|" + nodes + "|--stop-cmd|x {node}":                      "give both",
		"one-node|--nodes|" + nodes + "|" + both("systemctl stop redis"):          "use {node}",
		"one-node|--nodes|unix:///a,unix:///b,unix:///c|" + both("{port}"):        "has a socket",
		"one-node|--nodes|unix:///a;reboot,unix:///b,unix:///c|" + both("{addr}"): "a meaning in a shell",
		"one-node|--nodes|redis://:hunter2@a:1":                                   "--nodes-file",
	} {
		_, errs := clitest.Execute(t, cli.ExitUsage, strings.Split("drill|"+args, "|")...)
		require.Contains(t, errs, want, args)
		require.NotContains(t, errs, "hunter2")
	}
}

func TestADrillIgnoresTheNodesInTheEnvironment(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	r := clitest.Launch(t, ns, []string{"drill", "lost-reply", "--ttl", "500ms"})
	r.Code()
	require.Contains(t, r.Stdout.String(), "5 nodes, ")
	for _, n := range ns.All() {
		require.Zero(t, n.Requests(""), "it was asked")
	}
}

func TestADrillOnTheUsersNodesSkipsWhatItCannotDo(t *testing.T) {
	needsQuiet(t)
	t.Parallel()
	ns := redlocktest.Start(t, 3)
	for i, n := range ns.All() {
		n.RequirePassword(fmt.Sprintf("hunter%d", i))
		n.Set("lock:mine", "held", 0)
	}
	file := clitest.TempFile(t, ns.URLs()...)
	js := file + ".json"
	r := clitest.Launch(t, nil, []string{"drill", "paused-holder", "lost-reply", "--ttl", "1500ms", "--node-timeout", "375ms", "--nodes-file", file, "--json", js})
	if !drillPasses(t, r) {
		return
	}
	require.NotContains(t, r.Stdout.String(), "hunter")

	probe, err := openUserNodes(t.Context(), cli.NodeList{URLs: ns.URLs()}, keyspace{}, nodeCommands{}, false)
	require.NoError(t, err)
	defer probe.Close()
	left := map[string]bool{}
	for _, sc := range scenarios {
		left[sc.name] = sc.skipReason(probe) != ""
	}
	require.Equal(t, map[string]bool{"one-node": true, "two-nodes": true, "majority": true, "restart": true, "rolling": true, "clock": true, "failover": true,
		"flush": false, "frozen-node": false, "frozen-majority": false, "slow-node": false, "partition": false, "lost-reply": false,
		"paused-holder": false, "contend": false}, left)
	for _, n := range ns.All() {
		held, _ := n.Get("lock:mine")
		require.Equal(t, "held", held, "a drill touched a key that is not its own")
		for _, k := range n.Keys() {
			require.True(t, k == "lock:mine" || strings.HasPrefix(k, drillPrefix), k)
		}
	}
}
