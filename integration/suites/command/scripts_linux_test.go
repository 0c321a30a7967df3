package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// These tests are about scripts with a trap. A probe handles INT and QUIT, as celery and gunicorn
// do, so its signals do not show whether it was started with &.

const byTerm = cli.ExitSignal + int(syscall.SIGTERM)

func forShells(t *testing.T, test func(t *testing.T, shell wrapper)) {
	t.Parallel()
	for _, shell := range []string{"bash", "dash", "busybox sh"} {
		t.Run(shell, func(t *testing.T) { t.Parallel(); test(t, wrapper{line: shell}) })
	}
}

// withNullStdin starts redlock as systemd does.
func withNullStdin(c *exec.Cmd) { c.Stdin = nil }

// twoSteps returns a script that cleans up when it ends. Its second step would report as a probe.
func twoSteps(first string) string {
	return "set -e; cleanup() { echo cleaned >>log; }; trap cleanup EXIT INT TERM\n" + first + "\n$P second"
}

// requireStop waits for the TERM of a step, which then fails, as one that has not finished does.
func (j wrappedJob) requireStop(steps ...*probe) {
	for _, step := range steps {
		require.Equal(j.t, "terminated", clitest.Await(j.t, "TERM to the "+step.role, step.said))
	}
	for _, step := range steps {
		step.exit(byTerm)
	}
}

// requireCleanedUp is for a job that has ended.
func (j wrappedJob) requireCleanedUp() {
	notCalled(j.t, j.probes)
	require.Contains(j.t, j.file("log"), "cleaned")
}

func (j wrappedJob) file(name string) string {
	return clitest.ReadFile(j.t, filepath.Join(filepath.Dir(j.path), name))
}

func TestTermStopsAScriptWithATrap(t *testing.T) {
	forShells(t, func(t *testing.T, shell wrapper) {
		for _, step := range []string{
			"$P step stubborn",
			"x=$($P step stubborn)",
			"($P step stubborn; $P second)",
			"$P step stubborn | $P filter stubborn",
			"{ $P step stubborn >dump 2>&1; $P second; } | tee out",
			"timeout 60 $P step stubborn",
			"echo stubborn | env xargs $P step",
			shell.line + ` -c '$P step stubborn; $P second'`,
			shell.line + ` -c 'trap "exit 143" TERM; $P step stubborn; $P second'`,
		} {
			t.Run(step, func(t *testing.T) {
				j := shell.launch(t, "", twoSteps(step), withNullStdin)
				steps := []*probe{j.next()}
				if strings.Contains(step, "filter") {
					steps = append(steps, j.next())
				}
				j.Signal(syscall.SIGTERM)
				j.requireStop(steps...)
				j.RequireExit(byTerm)
				j.requireCleanedUp()
			})
		}
	})
}

func TestTermStopsAStepThatReadsAProcessSubstitution(t *testing.T) {
	t.Parallel()
	for _, step := range []string{"while read x; do $P step stubborn; done < <(echo x; sleep 60; :)", `$P step stubborn 3< <(sleep 60)`} {
		j := wrapper{line: "bash"}.launch(t, "", twoSteps(step))
		first := j.next()
		j.Signal(syscall.SIGTERM)
		j.requireStop(first)
		j.RequireExit(byTerm)
		j.requireCleanedUp()
	}
}

func TestAScriptCleansUpBeforeItsLockEnds(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		j := wrapper{line: "bash", verb: verb}.launch(t, "--ttl 20s --grace 10s", twoSteps("$P step stubborn"))
		step := j.next()
		revokeKey(t, j.nodes)
		j.requireStop(step)
		if verb == "lead" { // or it becomes a standby
			j.Signal(syscall.SIGTERM)
		}
		j.RequireExit(cli.ExitLost)
		j.requireCleanedUp()
	})
	t.Run("--max-hold", func(t *testing.T) {
		j := wrapper{line: "dash"}.launch(t, "--max-hold 20s --grace 15s", twoSteps("$P step stubborn"))
		j.requireStop(j.next())
		j.RequireExit(cli.ExitLost)
		j.requireCleanedUp()
	})
}

func TestTermStopsAScriptOfAnotherUser(t *testing.T) {
	t.Parallel()
	for name, w := range map[string]wrapper{
		"su -c": su, "runuser -u": wrappers["runuser -u"], "sudo": wrappers["sudo"], "setpriv": wrappers["setpriv"],
		"su in a script": {line: su.line, root: true, within: `trap 'exit 143' TERM; "$@"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Without set -e, the second step begins if the first hears of the TERM before its shell.
			j := w.launch(t, "", "trap 'echo cleaned >>log; exit 143' TERM; $P step; $P second")
			step := j.next()
			require.NoError(t, os.Chmod(filepath.Dir(j.path), 0o777))
			j.Signal(syscall.SIGTERM)
			clitest.Await(t, "the end of the step", step.death)
			j.Code()
			j.requireCleanedUp()
		})
	}
}

func TestTheWorkerOfAForwardingWrapperGetsOneTerm(t *testing.T) {
	forShells(t, func(t *testing.T, shell wrapper) {
		starts := []string{"$P worker stubborn &", "(cd /; exec $P worker stubborn) &"}
		if shell.line == "bash" {
			starts = append(starts, "set -m; $P worker stubborn &")
		}
		for _, start := range starts {
			for _, setup := range []clitest.Setup{withNullStdin, func(*exec.Cmd) {}} {
				// The wrapper forwards another signal, so any TERM is redlock's.
				j := shell.launch(t, "", `trap 'kill -USR1 $!; wait $!; exit $?' TERM; `+start+" wait", setup)
				worker := j.next()
				j.Signal(syscall.SIGTERM)
				require.Equal(t, syscall.SIGUSR1.String(), clitest.Await(t, "the signal", worker.said), start)
				time.Sleep(100 * time.Millisecond) // redlock signals the shell first
				requireSpared(t, worker)
				worker.exit(5)
				j.RequireExit(5)
			}
		}
	})
}

// A script's & has redlock ignore INT and read from /dev/null, and its job inherits both.
func TestARedlockInTheBackgroundTellsTheForeground(t *testing.T) {
	forShells(t, func(t *testing.T, shell wrapper) {
		inherit := clitest.InShell(`trap '' INT; exec "$0" "$@" </dev/null`)
		j := shell.launch(t, "", "trap 'wait; exit 3' TERM; $P worker stubborn & $P step stubborn", inherit)
		worker, step := j.pair("worker")
		j.Signal(syscall.SIGTERM)
		j.requireStop(step)
		requireSpared(t, worker)
		worker.exit(0)
		j.RequireExit(3)
	})
}

func TestTheWorkersOfAForegroundProgramFinish(t *testing.T) {
	forShells(t, func(t *testing.T, shell wrapper) {
		j := shell.launch(t, "", "trap 'exit 3' TERM; $P server stubborn worker")
		server, worker := j.pair("server")
		j.Signal(syscall.SIGTERM)
		require.Equal(t, "terminated", clitest.Await(t, "TERM", server.said))
		requireSpared(t, worker)
		worker.exit(0)
		server.exit(0)
		j.RequireExit(3)
	})
}

// With only a trap for EXIT, bash exits at once, and its foreground program becomes a leftover.
func TestAForegroundThatOutlastsItsScriptGetsOneTerm(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		j := wrapper{line: "bash", verb: verb}.launch(t, "--grace 15s", "trap : EXIT; $P helper stubborn & $P server stubborn worker")
		all := j.byRole(3)
		j.Signal(syscall.SIGTERM)
		require.Equal(t, "terminated", clitest.Await(t, "TERM to the foreground", all["server"].said))
		require.Equal(t, "terminated", clitest.Await(t, "TERM", all["helper"].said))
		for _, w := range all {
			requireSpared(t, w)
		}
		all["server"].exit(0)
		require.Equal(t, "terminated", clitest.Await(t, "TERM to the orphan", all["worker"].said))
		for _, role := range []string{"helper", "worker"} {
			requireSpared(t, all[role])
			all[role].exit(0)
		}
		j.RequireExit(byTerm)
	})
}

func TestTheFilterOfAScriptsOutputGetsItsCleanUp(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "bash"}.launch(t, "", "exec > >(cat >log); trap 'sleep 0.1; echo cleaned; exit 3' TERM; $P step stubborn")
	step := j.next()
	j.Signal(syscall.SIGTERM)
	j.requireStop(step)
	j.RequireExit(3)
	j.requireCleanedUp()
}

func TestWithSingleChildAScriptFinishesItsStep(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "dash"}.launch(t, "--single-child", "trap 'exit 3' TERM; $P step stubborn")
	step := j.next()
	j.Signal(syscall.SIGTERM)
	require.Never(t, func() bool { return len(step.said) > 0 }, time.Second, 10*time.Millisecond, "the step was signalled")
	step.exit(0)
	j.RequireExit(3)
}

// In a loop with redirected input, bash gives a background process no /dev/null.
func TestTheWorkersOfALoopFinish(t *testing.T) {
	t.Parallel()
	for _, start := range []string{"work $role", "(cd /; exec $P $role stubborn)", "(exec $P $role stubborn) 2>&1"} {
		j := wrapper{line: "bash"}.launch(t, "", `exec > >(cat); work() { $P $1 stubborn; exit; }; trap '$P trap; wait $(jobs -p); exit 3' TERM
			printf 'a\nb\n' >list; while read role; do `+start+" & done <list; wait $(jobs -p)")
		workers := j.byRole(2)
		j.Signal(syscall.SIGTERM)
		j.next().exit(0)
		for _, w := range workers {
			requireSpared(t, w)
			w.exit(0)
		}
		j.RequireExit(3)
	}
}

func TestASecondTermSparesTheCleanUp(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "dash"}.launch(t, "", "trap 'trap : TERM; $P cleanup stubborn; exit 3' TERM; $P step")
	j.next()
	j.Signal(syscall.SIGTERM)
	cleanUp := j.next()
	time.Sleep(time.Second) // or it counts as the same TERM
	j.Signal(syscall.SIGTERM)
	require.Never(t, func() bool { return len(cleanUp.said) > 0 }, time.Second, 10*time.Millisecond, "the clean-up was signalled")
	cleanUp.exit(0)
	j.RequireExit(3)
}

// A filter passes the step's last words on, and yet must not end the pipeline with a success.
func TestAStepKeepsItsFilterWhileItStops(t *testing.T) {
	forShells(t, func(t *testing.T, shell wrapper) {
		for _, filter := range []string{"tee out", `while read line; do echo "$line"; done >out`, "{ tee out; exit; }"} {
			j := shell.launch(t, "", twoSteps(`sh -c 'trap "echo stopping; echo stopped >>log; exit 1" TERM; $P step stubborn' | `+filter))
			step := j.next()
			j.Signal(syscall.SIGTERM)
			j.requireStop(step)
			j.RequireExit(byTerm)
			j.requireCleanedUp()
			require.Contains(t, j.file("log"), "stopped")
			require.Contains(timing.Sensitive(t), j.file("out"), "stopping")
		}
	})
}

// The first stage survives TERM, and the second reads nothing.
func TestAStageThatIsBusyGetsTermBesideItsWriter(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "dash"}.launch(t, "", twoSteps("{ trap : TERM; echo item; $P writer stubborn; } | ($P reader; exit)"))
	writer, reader := j.pair("writer")
	j.Signal(syscall.SIGTERM)
	clitest.Await(t, "the reader's end", reader.death)
	j.requireStop(writer)
	j.RequireExit(byTerm)
	j.requireCleanedUp()
}

func TestALoopThatFiltersStopsWithTheStepThatItHasBegunSince(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "dash"}.launch(t, "--grace 15s", "trap '$P cleanup; exit 3' TERM; $P helper &\n"+
		"{ trap 'echo item' TERM; $P first stubborn; $P last; } | while read x; do $P step stubborn; done")
	helper, first := j.pair("helper")
	j.Signal(syscall.SIGTERM)
	j.requireStop(first)
	last, step := j.pair("last")
	last.exit(0)
	require.Equal(t, "terminated", clitest.Await(t, "TERM before the end of the clean-up", step.said))
	j.next().exit(0)
	clitest.Await(t, "the end of the leftovers", helper.death)
	requireSpared(t, step)
	step.exit(0)
	j.RequireExit(3)
}

func TestAStepThatIsSparedKeepsItsFilter(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "bash"}.launch(t, "", "trap 'exit 3' TERM; $P step stubborn </dev/null | $P filter stubborn")
	step, filter := j.pair("step")
	j.Signal(syscall.SIGTERM)
	require.Never(t, func() bool { return len(filter.said) > 0 }, time.Second, 10*time.Millisecond, "the filter was signalled")
	step.exit(0)
	filter.exit(0)
	j.RequireExit(3)
}

// timeout signals its whole group, and exits with its child.
func TestWhatTimeoutLeavesBehindGetsNoFurtherTerm(t *testing.T) {
	t.Parallel()
	j := wrapper{line: "dash"}.launch(t, "--grace 15s", "trap 'exit 3' TERM; $P helper & timeout 60 sh -c '$P step stubborn; exit'")
	helper, step := j.pair("helper")
	j.Signal(syscall.SIGTERM)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", step.said))
	clitest.Await(t, "the end of the leftovers", helper.death)
	requireSpared(t, step)
	step.exit(0)
	j.RequireExit(3)
}
