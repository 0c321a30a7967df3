package command

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// leaveOne is a script whose child only KILL ends.
const leaveOne = "$P left stubborn & exec $P command"

// exitCommand has the command of leaveOne exit, and returns its child.
func exitCommand(t *testing.T, ws *probes, code int) (left *probe) {
	t.Helper()
	command, left := ws.pair("command")
	command.exit(code)
	collected := func() bool { return syscall.Kill(command.pid, 0) != nil }
	require.Eventually(t, collected, clitest.Patience, time.Millisecond)
	return left
}

// exitOnConsole is exitCommand that also waits until redlock knows of the exit, which shows when
// it takes the terminal back.
func exitOnConsole(t *testing.T, ws *probes, c *clitest.Console) (left *probe, redlock int) {
	t.Helper()
	command, left := ws.pair("command")
	redlock = parentOf(t, &probe{pid: parentOf(t, command)})
	c.Foreground(command.pid)
	command.exit(0)
	c.Foreground(redlock)
	return left, redlock
}

func TestTheBackgroundWorkOfAScriptFinishes(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("process substitution needs bash")
	}
	for name, script := range map[string]string{
		"an archive": "echo whole | tee >(sleep 0.5; gzip | gunzip >log) >/dev/null",
		"a log":      "exec > >(sleep 0.5; tee -a log); echo whole",
		"a task":     "(sleep 1; echo whole >log) &",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, "job", script+"\nexit 3")
			r := s.host("redlock run --grace 15s k -- bash job")
			r.RequireExit(3)
			require.Equal(t, "whole\n", s.log())
			require.NotContains(t, r.Stderr.String(), "TERM")
		})
	}
}

func nameOf(w *probe) string { return fmt.Sprintf("%.15q (%d)", filepath.Base(os.Args[0]), w.pid) }

func TestLeftoversThatOutlastTheGraceAreNamed(t *testing.T) {
	t.Parallel()
	for args, code := range map[string]int{"lead": 143, "lead --wait-children=false": 0, "run --wait-children=false": 0} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			_, ws, r := launchProbed(t, 3, shellJob(args+" k --grace 100ms", leaveOne))
			left := exitCommand(t, ws, 0)
			require.Equal(t, code, r.Code(), "the exit code after the cut")
			require.Contains(t, r.Stderr.String(), nameOf(left))
			require.Contains(t, r.Stderr.String(), "give --wait-children")
		})
	}
}

func TestAWaitForLeftoversIsReportedOnce(t *testing.T) {
	t.Parallel()
	log, toLog := toLogFile(t)
	ns, ws, r := launchProbed(t, 3, shellJob("run k"+withShortTTL, leaveOne), toLog)
	left := exitCommand(t, ws, 0)
	log.await(regexp.QuoteMeta(nameOf(left)))
	moreRounds(t, ns.Node(0), 2)
	left.exit(0)
	r.RequireExit(0)
	require.Equal(t, 1, strings.Count(log.text(), "\n"), log.text())
}

func TestAFilterOfTheOutputOutlastsACleanStop(t *testing.T) {
	t.Parallel()
	_, ws, r := launchProbed(t, 3, shellJob("run k", `mkfifo "$1"; { cat; sleep 0.05; } <"$1" & exec $P job >"$1"`, filepath.Join(t.TempDir(), "pipe")))
	ws.next()
	r.Signal(syscall.SIGTERM)
	require.Zero(timing.Sensitive(t), r.Code(), "the filter was cut short")
}

func TestAwaitedChildrenKeepTheLock(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws, r := launchProbed(t, 3, shellJob(verb+" k --wait-children --grace 100ms"+withShortTTL, leaveOne))
		left := exitCommand(t, ws, 4)
		moreRounds(t, ns.Node(0), 2)
		require.NotZero(t, clitest.Launch(t, ns, clitest.RunTrue("-n k")).Code(), "a rival ran beside the job")
		requireSpared(t, left)
		left.exit(9)
		r.RequireExit(4)
		requireFree(t, ns, "lock:k")
	})
}

func TestAwaitedChildrenEndByTheDeadline(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 5, shellJob("run k"+withShortTTL, leaveOne))
	left := exitCommand(t, ws, 0)
	requireEndedBy(t, freezeMajority(ns), left)
	require.Equal(t, "terminated", <-left.said, "no TERM before KILL")
	r.RequireExit(cli.ExitLost, "KILL to the rest of the job")
}

func TestMaxHoldEndsTheWaitForLeftovers(t *testing.T) {
	t.Parallel()
	for flags, code := range map[string]int{"run --wait-children=false": 0, "run": cli.ExitLost} {
		t.Run(flags, func(t *testing.T) {
			t.Parallel()
			ns, ws, r := launchProbed(t, 3, shellJob(flags+" k --min-hold 23h --max-hold 20s --grace 14s", leaveOne))
			left := exitCommand(t, ws, 0)
			require.Equal(t, "terminated", clitest.Await(t, "TERM", left.said))
			left.exit(0)
			require.Equal(t, code, r.Code(), "the exit code after the cut")
			require.Contains(t, r.Stderr.String(), "--max-hold 20s is over")
			requireHoldStays(t, ns)
		})
	}
}

func TestALeaderWhoseAwaitedChildrenWereCutLeadsAgain(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, shellJob("lead k --wait-children"+withShortTTL, leaveOne))
	left := exitCommand(t, ws, 0)
	failAll(ns, "ERR not now", "evalsha")
	require.Equal(t, "terminated", clitest.Await(t, "TERM", left.said))
	failAll(ns, "")
	left.exit(0)
	exitCommand(t, ws, 7).exit(0)
	r.RequireExit(7)
}

func TestAStopSignalEndsTheWaitForLeftovers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		args   string
		signal syscall.Signal
		code   int
	}{
		{"run --wait-children=false", syscall.SIGTERM, 0},
		{"run", syscall.SIGTERM, 143},
		{"run", syscall.SIGINT, 130},
		{"run --wait-children --single-child", syscall.SIGHUP, 129},
		{"run --quiet", syscall.SIGQUIT, 131},
		{"lead", syscall.SIGTERM, 143},
	} {
		t.Run(c.args, func(t *testing.T) {
			t.Parallel()
			screen, console := clitest.OnConsole(t)
			_, ws, r := launchProbed(t, 3, shellJob(c.args+" k --grace 15s", leaveOne), console)
			left, _ := exitOnConsole(t, ws, screen)
			r.Signal(syscall.SIGUSR1) // it is for the command, and would kill most of its children
			r.Signal(c.signal)
			require.Equal(t, "terminated", clitest.Await(t, "TERM", left.said))
			screen.Shows("told to stop")
			requireSpared(t, left)
			left.exit(0)
			r.RequireExit(c.code)
		})
	}
}

func TestACleanStopThatCutsAwaitedChildrenIsNoSuccess(t *testing.T) {
	t.Parallel()
	_, ws, r := launchProbed(t, 3, shellJob("run k", `trap "exit 0" TERM; $P left & wait`))
	ws.next()
	r.Signal(syscall.SIGTERM)
	r.RequireExit(cli.ExitSignal+int(syscall.SIGTERM), "told to stop")
}

func TestEnvWithAnArgumentInTheShebangTakesNoLock(t *testing.T) {
	t.Parallel()
	s := newSite(t, "unused", "")
	clitest.WriteScript(t, filepath.Join(s.dir, "job"), "#!/usr/bin/env sh -e\n")
	s.host("redlock run --once 23h k -- job").RequireExit(cli.ExitNotFound, `interpreter "sh -e"`)
	require.Zero(t, holdingLong(s.ns, "k"))
}

// A shell's background processes ignore Ctrl-C.
func TestAfterCtrlCNoChildIsAwaited(t *testing.T) {
	t.Parallel()
	c, console := clitest.OnConsole(t)
	_, ws, r := launchProbed(t, 3, shellJob("run k", "$P left & wait"), console)
	c.Foreground(parentOf(t, ws.next()))
	c.Types("\x03")
	r.RequireExit(cli.ExitInterrupted)
}

func TestCtrlZStopsRedlockWithAwaitedChildren(t *testing.T) {
	t.Parallel()
	c, console := clitest.OnConsole(t)
	_, ws, r := launchProbed(t, 3, shellJob("run k", leaveOne),
		clitest.InShell(`set -m; "$0" "$@"; echo "stopped with $?"; fg; echo "ended with $?"`), console)
	left, redlock := exitOnConsole(t, ws, c)
	c.Types("\x1a")
	c.Shows("stopped with ")
	requireSpared(t, left)
	c.Foreground(redlock)
	left.exit(0)
	c.Shows("ended with 0")
	r.RequireExit(0)
}

func TestAwaitedChildrenThatEndWithTheWatcherAreNoSuccess(t *testing.T) {
	t.Parallel()
	c, console := clitest.OnConsole(t)
	_, ws, r := launchProbed(t, 3, shellJob("run k", leaveOne), console)
	left, _ := exitOnConsole(t, ws, c)
	require.NoError(t, syscall.Kill(parentOf(t, left), syscall.SIGKILL))
	r.RequireExit(cli.ExitSignal + int(syscall.SIGKILL))
	require.ErrorIs(t, syscall.Kill(left.pid, 0), syscall.ESRCH)
}
