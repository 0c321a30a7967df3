package drill

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) { clitest.Main(m, Commands) }

func TestABrokenPromiseFailsTheDrill(t *testing.T) {
	played := outcome{name: "x", results: []result{{"a", "a", true}, {"b", "b", false}}}
	o := drillOptions{evidence: newEvidence(time.Second)}
	err := o.finish(newTimeline(io.Discard, nil), []outcome{played, {name: "y", results: []result{{"c", "c", true}}}}, 0, false)
	var exit *cli.ExitError
	require.ErrorAs(t, err, &exit)
	require.Equal(t, cli.ExitFailed, exit.Code)
	played.results = played.results[:1]
	require.NoError(t, o.finish(newTimeline(io.Discard, nil), []outcome{played}, 0, false))
}

func TestAScenarioStopsNoMoreNodesThanItMay(t *testing.T) {
	f, err := startEmbedded()
	require.NoError(t, err)
	defer f.Close()
	s := newScenarioRun(t.Context(), newTimeline(io.Discard, nil), f, time.Second, &pace{}, redlocktest.NewHistory(), "")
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

func TestOnlyAnInterruptExcusesACancelledScenario(t *testing.T) {
	f, err := startEmbedded()
	require.NoError(t, err)
	defer f.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	s := newScenarioRun(ctx, newTimeline(io.Discard, nil), f, time.Second, &pace{}, redlocktest.NewHistory(), "")
	cancelled := scenario{run: func(*scenarioRun) error { return context.Canceled }} // as under a lost lock

	_, err = s.run(cancelled)
	require.ErrorIs(t, err, context.Canceled)
	interrupt()
	_, err = s.run(cancelled)
	require.NoError(t, err)
}

func TestScenariosAreListed(t *testing.T) {
	for _, args := range [][]string{{"drill", "list"}, {"drill", "--list"}} {
		out, _ := clitest.Execute(t, cli.ExitOK, args...)
		for _, sc := range scenarios {
			require.Regexp(t, `(?m)^`+sc.name+` +[a-z]`, out)
		}
	}
}

func TestBadInputOfADrillSaysWhatToDo(t *testing.T) {
	nodes := "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3"
	both := func(c string) string { return "--stop-cmd|" + c + "|--start-cmd|" + c }
	for args, want := range map[string]string{
		"nonsense":                              "redlock drill --list",
		"drill":                                 "there is no scenario",
		"tour":                                  "there is no scenario",
		"one-node|--ttl|1ms":                    "from 500ms to 1m0s",
		"one-node|--node-timeout|1s":            "a quarter of --ttl",
		"one-node|--settle|-1s":                 "must not be negative",
		"one-node|--report|none/such/page.html": "--report: open none/such/page.html",
		"one-node|" + both("x {node}"):          "name them with --nodes or --nodes-file",
		both("x {node}"):                        "name them with --nodes or --nodes-file",
		both("x {node}") + "|--nodes|" + nodes:  "are for named scenarios",
		"one-node|--prefix|quorum:":             "name those with --nodes or --nodes-file",
		"flush|--nodes|" + nodes + "|--prefix|" + strings.Repeat("x", 257): "--prefix: a prefix has at most 256 bytes",
		"one-node|--nodes|":                                                         "the list of nodes is empty",
		"one-node|--nodes|" + nodes:                                                 "give it --stop-cmd and --start-cmd",
		"two-nodes|--nodes|" + nodes:                                                "two-nodes: the drill cannot stop your nodes",
		"clock|--nodes|" + nodes:                                                    "run it without --nodes",
		"failover|--nodes|" + nodes:                                                 "give it --failover-cmd",
		"failover|--nodes|" + nodes + "|--failover-cmd|x":                           "use {node}",
		"flush|--nodes|127.0.0.1:1":                                                 "three nodes at least",
		"majority|--nodes|" + nodes + "|" + both("x {node}"):                        "give --allow-outage",
		"one-node|--nodes|" + nodes + "|--stop-cmd|x {node}":                        "give both",
		"one-node|--nodes|" + nodes + "|" + both("systemctl stop redis"):            "use {node}",
		"one-node|--nodes|unix:///a,unix:///b,unix:///c|" + both("{port}"):          "has a socket",
		"one-node|--nodes|unix:///a%3Breboot,unix:///b,unix:///c|" + both("{addr}"): "a meaning in a shell",
		"one-node|--nodes|" + nodes + "|" + both("x {replica-port}"):                "are for --failover-cmd",
		"one-node|--nodes|redis://:hunter2@a:1":                                     "--nodes-file",
	} {
		_, errs := clitest.Execute(t, cli.ExitUsage, strings.Split("drill|"+args, "|")...)
		require.Contains(t, errs, want, args)
		require.NotContains(t, errs, "hunter2")
	}
}

func TestCommandsWithoutAShellAreRefusedBeforeTheDrill(t *testing.T) {
	t.Setenv("PATH", t.TempDir())
	for _, name := range []string{"one-node", "failover", "all"} {
		out, errs := clitest.Execute(t, cli.ExitUsage, "drill", name, "--nodes", "127.0.0.1:1,127.0.0.1:2,127.0.0.1:3",
			"--stop-cmd", "x {node}", "--start-cmd", "x {node}", "--failover-cmd", "x {node}")
		require.Contains(t, errs, "sh, which is not in PATH")
		require.Empty(t, out)
	}
}

func TestADrillOnTheUsersNodesSkipsWhatItCannotDo(t *testing.T) {
	probe, err := openUserNodes(t.Context(), cli.NodeList{URLs: []string{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"}}, keyspace{}, nodeCommands{}, false)
	require.NoError(t, err)
	defer probe.Close()
	left := map[string]bool{}
	for _, sc := range scenarios {
		left[sc.name] = sc.skipReason(probe) != ""
	}
	require.Equal(t, map[string]bool{"one-node": true, "two-nodes": true, "majority": true, "restart": true, "rolling": true, "clock": true, "failover": true,
		"flush": false, "frozen-node": false, "frozen-majority": false, "slow-node": false, "partition": false, "lost-reply": false,
		"paused-holder": !canPause, "contend": false}, left)
}

// The proxy of a stopped container accepts connections, and closes them.
func TestANodeThatHasAnsweredGetsNoAdviceOnTLS(t *testing.T) {
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer proxy.Close()
	go func() { // ends with the listener
		for c, err := proxy.Accept(); err == nil; c, err = proxy.Accept() {
			_ = c.Close()
		}
	}()
	nodes, err := openUserNodes(t.Context(), cli.NodeList{URLs: []string{proxy.Addr().String()}}, keyspace{}, nodeCommands{}, false)
	require.NoError(t, err)
	defer nodes.Close()
	s := newScenarioRun(t.Context(), newTimeline(io.Discard, nil), nodes, time.Second, &pace{}, redlocktest.NewHistory(), "")
	s.connected = true
	err = s.checkReachable(t.Context())
	require.ErrorContains(t, err, "does not answer")
	require.NotContains(t, err.Error(), "rediss://")
}

func TestADrillFindsLeftoverKeysOnTheUsersNodes(t *testing.T) {
	nodes, err := openUserNodes(t.Context(), cli.NodeList{URLs: redlocktest.Start(t, 1).URLs()}, keyspace{}, nodeCommands{}, false)
	require.NoError(t, err)
	defer nodes.Close()
	nodes.Clients[0] = nodes.Clients[0].WithTimeout(clitest.Patience)
	require.NoError(t, nodes.Clients[0].Set(t.Context(), "expiring", "token", time.Hour).Err())
	require.NoError(t, nodes.Clients[0].Set(t.Context(), "permanent", "token", 0).Err())
	for key, want := range map[string]bool{"expiring": true, "permanent": true, "released": false} {
		has, err := nodes.hasKey(t.Context(), 0, key)
		require.NoError(t, err)
		require.Equal(t, want, has, key)
	}
}
