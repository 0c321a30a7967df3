package command

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/suites/command/slowwatcher"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// quietly begins a script whose foreground program gets KILL. The shell prints "Killed" if it sees
// that before it gets KILL itself.
const quietly = "exec 2>/dev/null; "

// execAfter has a shell run a script, and then become redlock.
func execAfter(script string) clitest.Setup {
	return clitest.InShell(expandProbe(script) + "\n" + `exec "$0" "$@"`)
}

// statusOf returns the first word of a field in /proc/PID/status.
func statusOf(t *testing.T, w *probe, field string) string {
	_, rest, _ := strings.Cut(clitest.ReadFile(t, fmt.Sprintf("/proc/%d/status", w.pid)), "\n"+field+":")
	return strings.Fields(rest)[0]
}

func parentOf(t *testing.T, w *probe) int {
	pid, err := strconv.Atoi(statusOf(t, w, "PPid"))
	require.NoError(t, err)
	return pid
}

func TestAFullStderrDelaysNoSignal(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		in, out, err := os.Pipe()
		require.NoError(t, err)
		defer in.Close()
		size, err := unix.FcntlInt(out.Fd(), unix.F_GETPIPE_SZ, 0)
		require.NoError(t, err)
		_, err = out.Write(make([]byte, size))
		require.NoError(t, err)
		ns, ws, r := launchProbed(t, 5, shellJob(verb+" k"+withShortTTL, "exec $P job stubborn"), func(c *exec.Cmd) { c.Stderr = out })
		require.NoError(t, out.Close())
		w := ws.next()
		requireEndedBy(t, freezeMajority(ns), w)
		require.Equal(t, "terminated", <-w.said)

		r.Signal(syscall.SIGTERM) // ends the campaign
		require.NoError(t, in.SetReadDeadline(time.Now().Add(clitest.Patience)))
		text, err := io.ReadAll(in)
		require.NoError(t, err)
		require.Contains(t, string(text[size:]), "TERM to the command")
	})
}

func TestEveryProcessGroupOfTheJobEndsByTheDeadline(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws, _ := launchProbed(t, 5, shellJob(verb+" k"+withShortTTL, quietly+"(timeout 60 $P orphan stubborn &); timeout 60 $P work stubborn; echo done"))
		all := ws.byRole(2)
		deadline := freezeMajority(ns)
		for _, w := range all {
			requireEndedBy(t, deadline, w)
			require.Equal(t, "terminated", <-w.said)
		}
	})
}

// The job has a daemon, and redlock has inherited a child, whose own child becomes an orphan while
// the job runs.
func TestTheWholeJobAndNothingElseEnds(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		for name, end := range map[string]func(r *clitest.Process, command *probe){
			"the command exits": func(_ *clitest.Process, command *probe) { command.exit(0) },
			"redlock is killed": func(r *clitest.Process, _ *probe) { _ = syscall.Kill(-r.Cmd.Process.Pid, syscall.SIGKILL) },
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				ns, ws := redlocktest.Start(t, 3), startProbes(t)
				r := clitest.Launch(t, ns, shellJob(verb+" k --wait-children=false --grace 100ms", "setsid $P daemon & (timeout 60 $P orphan stubborn &); exec $P command stubborn child"),
					withProbes(ws), execAfter("timeout 60 $P older & timeout 60 $P parent stubborn adopted &"), func(c *exec.Cmd) {
						c.Stdout, c.Stderr, c.SysProcAttr = nil, nil, &syscall.SysProcAttr{Setpgid: true}
					})
				all := ws.byRole(7)
				all["parent"].exit(0)
				clitest.Await(t, "the parent's end", all["parent"].death)
				end(r, all["command"])
				for _, role := range []string{"command", "child", "orphan"} {
					requireEndedBy(t, time.Now().Add(15*time.Second), all[role])
				}
				r.Code()
				for _, role := range []string{"daemon", "older", "adopted"} {
					requireSpared(t, all[role])
				}
			})
		}
	})
}

func TestTheLockIsKeptUntilOtherProcessGroupsHaveEnded(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, shellJob("run k", "timeout 60 $P left stubborn & exec $P command"))
	command, left := ws.pair("command")
	command.exit(4)
	rival := clitest.Launch(t, ns, underLock("-w 0.3 k", "exit", "0"))
	require.NotZero(t, rival.Code(), "a rival ran beside the job")
	requireSpared(t, left)
	left.exit(0)
	r.RequireExit(4)
	requireFree(t, ns, "lock:k")
}

func TestTheJobOfAStoppedRedlockEndsByTheDeadline(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		_, ws, r := launchProbed(t, 3, shellJob(verb+" k"+withShortTTL, quietly+"timeout 60 $P work; exit"))
		w := ws.next()
		r.Signal(syscall.SIGSTOP)
		requireEndedBy(t, time.Now().Add(validity), w)
		r.Signal(syscall.SIGCONT) // perhaps in time for a renewal
		want := cli.ExitLost
		if verb == "lead" {
			want = 7
			ws.next().exit(want)
		}
		r.RequireExit(want)
	})
}

func TestTheJobEndsWithItsWatcher(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, shellJob("run k", "timeout 60 $P work stubborn & exec $P command"))
	command, work := ws.pair("command")
	require.NoError(t, syscall.Kill(parentOf(t, command), syscall.SIGKILL))
	r.RequireExit(cli.ExitSignal + int(syscall.SIGKILL))
	require.ErrorIs(t, syscall.Kill(work.pid, 0), syscall.ESRCH)
	require.Contains(t, r.Stderr.String(), "job-watcher")
	requireFree(t, ns, "lock:k")
}

// systemd signals all processes of a service.
func TestSignalsToTheWatcherChangeNothing(t *testing.T) {
	t.Parallel()
	_, ws, r := launchProbed(t, 3, underLock("k", "probe", "command"))
	command := ws.next()
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGSTOP} {
		require.NoError(t, syscall.Kill(parentOf(t, command), s))
	}
	requireSpared(t, command)
	command.exit(3)
	r.RequireExit(3)
}

func TestTheCommandInheritsWhatItWouldWithoutRedlock(t *testing.T) {
	t.Parallel()
	const before, look = "exec 3</dev/null 4</dev/zero; trap '' HUP; ulimit -Sn 200", "ls /proc/self/fd; readlink /proc/self/fd/[34]; " +
		"grep -E 'Sig(Ign|Blk)' /proc/self/status; ulimit -Sn"
	want, err := exec.Command("sh", "-c", before+"; "+look).Output()
	require.NoError(t, err)
	r := clitest.Launch(t, redlocktest.Start(t, 3), shellJob("run k", look), execAfter(before))
	r.RequireExit(0)
	require.Equal(t, string(want), r.Stdout.String())
}

func TestAProcessNameHidesNoProcess(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	odd := filepath.Join(t.TempDir(), "a) Z 1 (\n")
	self, err := os.Executable()
	require.NoError(t, err)
	require.NoError(t, os.Symlink(self, odd))
	r := clitest.Launch(t, ns, shellJob("run k", quietly+`timeout 60 "$ODD" `+asChild+" probe odd stubborn; exit"), withProbes(ws), clitest.Env("ODD="+odd))
	w := ws.next()
	r.Signal(syscall.SIGKILL)
	requireEndedBy(t, time.Now().Add(15*time.Second), w)
	r.RequireExit(-int(syscall.SIGKILL))
}

func TestAfterASlowStartTheCommandRunsOnlyIfItsLockWasRenewed(t *testing.T) {
	t.Parallel()
	ns, slow := redlocktest.Start(t, 3), clitest.Env(slowwatcher.By(4*time.Second))
	renewed := clitest.Launch(t, ns, shellJob("run a --ttl 4s --grace 100ms", "echo ran"), slow)
	expired := clitest.Launch(t, ns, shellJob("run b --max-hold 4s", "echo ran"), slow)
	expired.RequireExit(cli.ExitLost, "not started")
	require.Empty(t, expired.Stdout.String())
	renewed.RequireExit(cli.ExitOK)
}

// In some containers the first process never waits for the dead processes that it inherits. Here,
// this test is that process.
func TestTheGroupEndsIfNobodyWaitsForItsDeadProcesses(t *testing.T) {
	require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
	defer func() { require.NoError(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)) }()
	_, ws, r := launchProbed(t, 3, underLock("k --wait-children=false --grace 100ms", "probe", "leader", "stubborn", "member"))
	leader, _ := ws.pair("leader")
	leader.exit(4)
	r.RequireExit(4)
}
