package command

import (
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// survivingJob is a job with a process that redlock may not signal, as sudo starts for a user who
// is not root.
type survivingJob struct {
	wrappedJob
	command  *probe
	survivor *probe
	watcher  int
	log      *logFile
}

// startSurvivor runs redlock as nobody. Its job may change its user, and needs no rule of sudo.
func startSurvivor(t *testing.T, w wrapper, flags string) survivingJob {
	asNobody := func(c *exec.Cmd) {
		c.SysProcAttr.Credential = &syscall.Credential{Uid: 65534, Gid: 65534}
		c.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_SETUID}
	}
	log, toLog := toLogFile(t)
	w.line, w.root = "setpriv", true
	j := w.launch(t, "--wait-children=false --grace 1s "+flags, "setpriv --reuid 65533 $P survivor & exec $P command", asNobody, toLog)
	command, survivor := j.pair("command")
	return survivingJob{wrappedJob: j, command: command, survivor: survivor, watcher: parentOf(t, command), log: log}
}

// leaveSurvivor is startSurvivor whose command then exits with 3.
func leaveSurvivor(t *testing.T, w wrapper, flags string) survivingJob {
	j := startSurvivor(t, w, flags)
	j.command.exit(3)
	return j
}

func (j survivingJob) awaitNamed() {
	j.t.Helper()
	j.log.await(fmt.Sprintf(`KILL has not ended "probe" \(%d\)`, j.survivor.pid))
}

func (j survivingJob) requireGivenUp(says string) {
	j.t.Helper()
	j.RequireExit(cli.ExitLost)
	require.Regexp(j.t, says+`.*\(it exited with 3\), but processes that it started still run\n$`, j.log.text())
	require.True(j.t, hasEnded(j.watcher), "the watcher was left behind")
}

func (j survivingJob) requireLocked() {
	j.t.Helper()
	_, err := rivalPool(j.t, j.nodes).TryLock(j.t.Context(), "k")
	require.ErrorIs(j.t, err, redlock.ErrHeld, "a rival runs beside the job before its deadline")
}

func TestAStopSignalEndsTheWaitForWhatKillDoesNotEnd(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		wrapper
		stop func(survivingJob)
	}{
		"TERM":   {stop: func(j survivingJob) { j.Signal(syscall.SIGTERM) }},
		"Ctrl-C": {wrapper: wrapper{terminal: true}, stop: func(j survivingJob) { j.console.Types("\x03") }},
		"lead":   {wrapper: wrapper{verb: "lead"}, stop: func(j survivingJob) { j.Signal(syscall.SIGINT) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			j := leaveSurvivor(t, c.wrapper, "")
			j.awaitNamed()
			c.stop(j)
			j.requireGivenUp("left to expire")
			j.requireLocked()
		})
	}
}

func TestAMinimumHoldStaysWhenRedlockGivesUp(t *testing.T) {
	t.Parallel()
	j := leaveSurvivor(t, wrapper{}, "--min-hold 23h")
	j.awaitNamed()
	j.Signal(syscall.SIGTERM)
	j.requireGivenUp("left to expire")
	requireHoldStays(t, j.nodes)
}

// The sender of an early signal does not know that the job would run on without its lock.
func TestNoEarlierOrOtherSignalEndsTheWaitForSurvivors(t *testing.T) {
	t.Parallel()
	j := leaveSurvivor(t, wrapper{}, withShortTTL)
	j.log.await("left processes behind")
	j.Signal(syscall.SIGTERM)
	j.Signal(syscall.SIGINT)
	j.awaitNamed()
	j.Signal(syscall.SIGHUP)
	require.Empty(t, j.Ended, "redlock has given up unasked")
	moreRounds(t, j.nodes.Node(0), 2)
	j.survivor.exit(0)
	j.RequireExit(3)
	requireFree(t, j.nodes, "lock:k")
}

func TestAfterALossRedlockGivesUpOnSurvivorsByItself(t *testing.T) {
	t.Parallel()
	j := leaveSurvivor(t, wrapper{}, withShortTTL)
	j.log.await("left processes behind")
	clitest.SetAll(j.nodes, "lock:k", "a rival", time.Minute)
	j.requireGivenUp("lost")
	j.awaitNamed()
	require.NotContains(t, j.log.text(), "lock is kept")
}

func TestSurvivorsAreNamedAfterTheWatcherHasDied(t *testing.T) {
	t.Parallel()
	j := startSurvivor(t, wrapper{}, "")
	require.NoError(t, syscall.Kill(j.watcher, syscall.SIGKILL))
	j.awaitNamed()
	j.Signal(syscall.SIGTERM)
	j.RequireExit(cli.ExitLost)
	j.log.await("left to expire; the job still runs")
	j.requireLocked()
}

func TestTheWatcherOfAKilledRedlockGivesUpOnSurvivors(t *testing.T) {
	t.Parallel()
	j := leaveSurvivor(t, wrapper{}, "")
	j.Signal(syscall.SIGKILL)
	require.Eventually(t, func() bool { return hasEnded(j.watcher) }, clitest.Patience, 10*time.Millisecond,
		"the watcher was left behind")
}
