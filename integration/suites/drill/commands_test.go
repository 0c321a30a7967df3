//go:build linux || darwin

package drill

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestADrillWithStopCommands(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	g := newTeam(t, 5)
	js := filepath.Join(g.dir, "result.json")
	for _, drill := range []string{"majority", "paused-holder", "restart"} {
		r := g.drill(drill, "", "--allow-outage", "--json", js)
		r.RequireExit(cli.ExitOK)
		for _, p := range readPlayed(t, js) {
			require.Equal(t, "pass", p.Verdict, p.Name)
		}
		require.NotContains(t, r.Stdout.String()+r.Stderr.String(), "hun")
	}
	require.Equal(t, 5, g.answer())
	p := g.ports
	require.Equal(t, []string{p[2], p[3], p[4], p[3], p[4], p[2]}, g.stops())
}

func TestADrillStartsAllNodesThatItStopped(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)

	// 1. The drill is interrupted while the stop command still runs.
	r := g.drill("one-node", "; sleep 3")
	g.awaitStop()
	r.Signal(syscall.SIGINT)
	r.RequireExit(cli.ExitInterrupted, "it has started all nodes that it stopped")
	require.NotContains(t, r.Stdout.String(), "FAIL")
	require.Equal(t, 5, g.answer())

	// 2. The stop command stops the node, but then fails.
	r = g.drill("two-nodes", "; echo the password is hun%ter2 or hun%25ter2 >&2; exit 3")
	r.RequireExit(cli.ExitIncomplete, "--stop-cmd for node 4: exit status 3", `--stop-cmd for node 4 printed "the password is *** or ***"`)
	require.Equal(t, 5, g.answer())
	require.Equal(t, []string{g.ports[4], g.ports[3]}, g.stops())

	// 3. Another node is away, so the drill stops none.
	out, err := exec.Command(g.script(), "stop", g.ports[0]).CombinedOutput()
	require.NoError(t, err, string(out))
	r = g.drill("one-node", "")
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), fmt.Sprintf("node 1 (127.0.0.1:%s) does not answer, but the drill has not stopped it", g.ports[0]))
	require.Len(t, g.stops(), 3, "it stopped another")
}

// Ctrl-C on "redlock drill | tee log" ends the tee, too.
func TestWhateverEndsADrillItStartsItsNodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		closesPipe bool
		signal     os.Signal
	}{
		"Ctrl-C in a pipeline": {closesPipe: true, signal: syscall.SIGINT},
		"the reader ends":      {closesPipe: true},
		"QUIT":                 {signal: syscall.SIGQUIT},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newTeam(t, 3)
			reader, writer, err := os.Pipe()
			require.NoError(t, err)
			defer reader.Close()
			r := clitest.Launch(t, nil, g.arguments("rolling", g.file(), "; sleep 1"), func(c *exec.Cmd) { c.Stdout, c.Stderr = writer, writer })
			require.NoError(t, writer.Close())
			g.awaitStop()
			if c.closesPipe {
				require.NoError(t, reader.Close())
			}
			if c.signal != nil {
				r.Signal(c.signal)
			}
			r.RequireExit(cli.ExitInterrupted)
			require.Equal(t, 3, g.answer())
			require.Len(t, g.stops(), 1)
		})
	}
}

func TestAnInterruptedDrillNamesANodeThatDoesNotStart(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 3)
	r := g.drill("one-node", "", "--start-cmd", "false {node}")
	g.awaitStop()
	r.Signal(syscall.SIGINT)
	r.RequireExit(cli.ExitInterrupted, "node 3 (127.0.0.1:"+g.ports[2]+") is still stopped")
	require.NotContains(t, r.Stderr.String(), "has started all")
}

func TestANodeThatDoesNotStartIsReportedOnce(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)
	r := g.drill("one-node", "", "--start-cmd", "echo no unit redis-{node} >&2; exit 5")
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), fmt.Sprintf("node 5 (127.0.0.1:%s) is still stopped: --start-cmd for node 5: exit status 5", g.ports[4]))
	require.Contains(t, r.Stderr.String(), `--start-cmd for node 5 printed "no unit redis-5"`)
	require.Equal(t, 1, strings.Count(r.Stderr.String(), "no unit"), r.Stderr.String())
	require.Contains(t, r.Stdout.String(), "start it by hand")
}

func TestANodeThatAnswersIsNotCalledStopped(t *testing.T) {
	t.Parallel()
	r := launch(t, "one-node --settle 0"+roomy, "--nodes", clitest.List(redlocktest.Start(t, 3)), "--stop-cmd", "false {node}", "--start-cmd", "false {node}")
	r.RequireExit(cli.ExitIncomplete, "--stop-cmd for node 3: exit status 1")
	// The node has a second to answer.
	require.Contains(timing.Sensitive(t), r.Stderr.String(), "answers, despite --start-cmd for node 3: exit status 1")
	require.NotContains(t, r.Stdout.String()+r.Stderr.String(), "still stopped")
}

func TestANodeThatWasStoppedByMistakeIsNamed(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)
	r := g.drill("one-node", "; "+g.script()+" stop "+g.ports[0])
	require.NotZero(t, r.Code(), r.Stdout.String())
	says := fmt.Sprintf("node 1 (127.0.0.1:%s) does not answer, but the drill has not stopped it", g.ports[0])
	require.Contains(t, strings.Join(strings.Fields(r.Stdout.String()), " "), "NOT REACHABLE "+says)
	require.Equal(t, 1, strings.Count(r.Stderr.String(), says), r.Stderr.String())
}

func TestACommandWithoutEffectIsReportedWithItsOutput(t *testing.T) {
	t.Parallel()
	const idle = "echo nothing to do for {node} with hun%ter2"
	for flag, answering := range map[string]int{"--stop-cmd": 3, "--start-cmd": 2} {
		t.Run(flag, func(t *testing.T) {
			t.Parallel()
			g, files := newTeam(t, 3), newFiles(t)
			r := g.drill("one-node"+files.flags(), "", flag, idle)
			r.RequireExit(cli.ExitIncomplete, flag+" succeeded, but node 3", flag+` for node 3 printed "nothing to do for 3 with ***"`)
			require.NotContains(t, r.Stdout.String(), "nothing to do")
			for _, path := range []string{files.page, files.json} {
				require.Contains(t, clitest.ReadFile(t, path), flag+" succeeded, but node 3")
				require.NotContains(t, clitest.ReadFile(t, path), "nothing to do", "an output may have any password")
			}
			require.Equal(t, answering, g.answer())
		})
	}
}

func TestACommandThatTakesTooLongIsKilledWithItsChildren(t *testing.T) {
	t.Parallel()
	pipe, closed := filepath.Join(t.TempDir(), "pipe"), make(chan error, 1)
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	go func() { _, err := os.ReadFile(pipe); closed <- err }() // until the child has ended
	r := launch(t, "one-node --settle 0 --cmd-timeout 2s"+roomy, "--nodes", clitest.List(redlocktest.Start(t, 5)),
		"--stop-cmd", "sleep 100 >"+pipe+" & wait # {node}", "--start-cmd", "true {node}")
	r.RequireExit(cli.ExitIncomplete, "--stop-cmd for node 5: not done after 2s")
	require.NoError(t, clitest.Await(t, "the end of the command's child", closed))
}

// failsOver returns a command that fails over one of the nodes. The old master goes on for a while.
func failsOver(t *testing.T, ns *redlocktest.Nodes, goesOn time.Duration) (command string) {
	t.Helper()
	ask, done := filepath.Join(t.TempDir(), "ask"), filepath.Join(t.TempDir(), "done")
	require.NoError(t, syscall.Mkfifo(ask, 0o600))
	require.NoError(t, syscall.Mkfifo(done, 0o600))
	var served sync.WaitGroup
	served.Go(func() {
		which, _ := os.ReadFile(ask) // until the command has written, or the test is over
		i, err := strconv.Atoi(strings.TrimSpace(string(which)))
		if err != nil {
			return
		}
		old, err := ns.Node(i - 1).Failover(nil)
		if err != nil {
			t.Error(err)
			return
		}
		time.AfterFunc(goesOn, func() { _ = old.Demote() })
		_ = os.WriteFile(done, nil, 0)
	})
	t.Cleanup(func() {
		if f, err := os.OpenFile(ask, os.O_RDWR, 0); err == nil {
			_ = f.Close()
		}
		served.Wait()
	})
	return "echo {node} >" + ask + " && cat " + done
}

func TestTheDrillFailsOverTheUsersNode(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, count := range []int{1, 3} {
		t.Run(strconv.Itoa(count), func(t *testing.T) {
			t.Parallel()
			ns := redlocktest.Start(t, count)
			last := ns.Node(count - 1)
			runs := []string{ns.Node(0).RunID(), last.RunID()}
			r := launch(t, "failover --settle 0 --failover 2s"+roomy, "--nodes", clitest.List(ns), "--failover-cmd", failsOver(t, ns, 800*time.Millisecond))
			r.RequireExit(cli.ExitOK)
			require.Contains(t, r.Stdout.String(), "answers at the address of node "+strconv.Itoa(count))
			require.NotContains(t, r.Stdout.String(), "hold back")
			require.NotEqual(t, runs[1], last.RunID())
			if count > 1 {
				require.Equal(t, runs[0], ns.Node(0).RunID(), "a second node failed over")
			}
		})
	}
}

// A master that Sentinels have replaced may serve for longer than a TTL. The loss at its end has a
// cause.
func TestAFailoverExplainsALateLoss(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	launch(t, "failover --settle 0 --failover 16s"+roomy, "--nodes", clitest.List(ns), "--failover-cmd", failsOver(t, ns, 14*time.Second)).RequireExit(cli.ExitOK)
}

func TestACommandThatFailsNothingOverIsAnError(t *testing.T) {
	t.Parallel()
	ns := redlocktest.Start(t, 1)
	r := launch(t, "failover --settle 0 --failover 0 --failover-cmd true --cmd-timeout 2s"+roomy, "--nodes", ns.URLs()[0])
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, r.Stderr.String(), "node 1 ("+ns.Node(0).Addr()+") has no other master")
}
