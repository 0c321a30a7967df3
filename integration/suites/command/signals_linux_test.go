package command

import (
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// requireSpared fails if a process has ended or got a signal. It hears WINCH after those that are
// pending, which have lower numbers.
func requireSpared(t *testing.T, w *probe) {
	t.Helper()
	require.NoError(t, syscall.Kill(w.pid, syscall.SIGWINCH), "%s was ended", w.role)
	require.Equal(t, syscall.SIGWINCH.String(), clitest.Await(t, "the signal", w.said), "%s was signalled", w.role)
}

// threeProcesses is a job of a command, a worker in its group, and a process in another group.
// timeout makes that group and exits, so it passes no signal on.
const threeProcesses = `timeout 60 sh -c '"$@" &' sh $P far stubborn; exec $P command stubborn worker`

// The command stands for a shell, which TERM ends while its worker is cleaning up.
func TestAfterAStopSignalEachProcessGetsOneTerm(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		for _, stop := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
			ns, ws, r := launchProbed(t, 3, shellJob(verb+" k --single-child=false --grace 15s", threeProcesses))
			all := ws.byRole(3)
			r.Signal(stop)
			require.Equal(t, stop.String(), clitest.Await(t, "the signal", all["worker"].said))
			all["command"].exit(3)
			require.Equal(t, "terminated", clitest.Await(t, "TERM", all["far"].said))
			if stop != syscall.SIGTERM {
				require.Equal(t, "terminated", clitest.Await(t, "TERM", all["worker"].said))
			}
			for _, role := range []string{"worker", "far"} {
				requireSpared(t, all[role])
				all[role].exit(0)
			}
			r.RequireExit(3, "told to stop")
			requireFree(t, ns, "lock:k")
		}
	})
}

// timeout signals its child, and then its own process group.
func TestATermThatComesTwiceAtOnceIsForwardedOnce(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		_, ws, r := launchProbed(t, 3, shellJob(verb+" k", "exec $P job stubborn"))
		w := ws.next()
		r.Signal(syscall.SIGTERM)
		require.Equal(t, "terminated", clitest.Await(t, "TERM", w.said))
		r.Signal(syscall.SIGTERM)
		require.Never(timing.Sensitive(t), func() bool { return len(w.said) > 0 }, time.Second, 10*time.Millisecond, "TERM came twice")
		r.Signal(syscall.SIGTERM)
		require.Equal(t, "terminated", clitest.Await(t, "a TERM after a second", w.said))
	})
}

func TestALossAfterTermSendsNoSecondTerm(t *testing.T) {
	t.Parallel()
	for args, terms := range map[string]map[string]int{
		"run --single-child=false":  {"command": 1, "worker": 1, "far": 1},
		"lead --single-child=false": {"command": 1, "worker": 1, "far": 1},
		"run":                       {"command": 1, "worker": 0, "far": 0},
	} {
		t.Run(args, func(t *testing.T) {
			t.Parallel()
			ns, ws, r := launchProbed(t, 3, shellJob(args+" k"+withShortTTL, threeProcesses))
			all := ws.byRole(3)
			r.Signal(syscall.SIGTERM)
			require.Eventually(t, func() bool { return len(all["command"].said) > 0 },
				clitest.Patience, time.Millisecond)
			deadline := revokeKey(t, ns)
			for role, w := range all {
				requireEndedBy(t, deadline, w)
				require.Len(t, w.said, terms[role], "TERMs to %s", role)
			}
			r.RequireExit(cli.ExitLost, "has had TERM")
		})
	}
}

// The command stands for a worker, which on TERM waits for the task that its child runs.
func TestWithSingleChildATaskOutlastsTerm(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws, r := launchProbed(t, 3, shellJob(verb+" k --single-child", "exec $P worker stubborn task"))
		worker, task := ws.pair("worker")
		for _, s := range forwardedSignals {
			r.Signal(s)
			require.Equal(t, s.String(), clitest.Await(t, "the signal", worker.said))
		}
		requireSpared(t, task)
		task.exit(0)
		clitest.Await(t, "the task's end", task.death)
		require.Empty(t, <-task.said, "task was signalled")
		worker.exit(5)
		r.RequireExit(5)
		requireFree(t, ns, "lock:k")
	})
}

// A shell would go on with its script unless its child died of the INT.
func TestByDefaultOnlyIntReachesTheWorkers(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		_, ws, r := launchProbed(t, 3, shellJob(verb+" k", "exec $P worker stubborn task"))
		worker, task := ws.pair("worker")
		for _, s := range forwardedSignals {
			r.Signal(s)
			require.Equal(t, s.String(), clitest.Await(t, "the signal", worker.said))
			if s == syscall.SIGINT {
				require.Equal(t, s.String(), clitest.Await(t, "INT", task.said), "task was signalled")
			}
		}
		requireSpared(t, task)
	})
}

func TestWithSingleChildTheGraceIsTheCommandsAndKillEndsAll(t *testing.T) {
	forRunAndLead(t, func(t *testing.T, verb string) {
		ns, ws, _ := launchProbed(t, 5, shellJob(verb+" k"+withShortTTL, "timeout 60 $P far stubborn & exec $P worker stubborn task"))
		all := ws.byRole(3)
		deadline := freezeMajority(ns)
		for _, w := range all {
			requireEndedBy(t, deadline, w)
		}
		require.Empty(t, <-all["far"].said+<-all["task"].said, "TERM to another process than the command")
		require.Equal(t, "terminated", <-all["worker"].said)
	})
}

func TestWithSingleChildLeftoversGetTermBeforeTheRelease(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, underLock("k --max-hold 20s --grace 15s", "probe", "worker", "stubborn", "task"))
	worker, task := ws.pair("worker")
	require.Equal(t, "terminated", clitest.Await(t, "TERM", worker.said))
	requireSpared(t, task)
	worker.exit(0)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", task.said))
	require.NotZero(t, clitest.Launch(t, ns, clitest.RunTrue("-n k")).Code(), "a rival ran beside the job")
	task.exit(0)
	r.RequireExit(cli.ExitLost, "left processes behind")
	requireFree(t, ns, "lock:k")
}

func TestWithSingleChildTheWholeGroupIsContinued(t *testing.T) {
	t.Parallel()
	_, ws, r := launchProbed(t, 3, underLock("k", "probe", "worker", "stubborn", "task"))
	worker, task := ws.pair("worker")
	require.NoError(t, syscall.Kill(-worker.pid, syscall.SIGSTOP))
	require.Eventually(t, func() bool { return statusOf(t, task, "State") == "T" }, clitest.Patience, time.Millisecond)
	r.Signal(syscall.SIGCONT)
	requireSpared(t, task)
}

func TestAReloadSignalOnAllHostsHarmsNothing(t *testing.T) {
	t.Parallel()
	ns, ws, leader := launchProbed(t, 3, asLeader("k --single-child=false", "probe", "worker", "stubborn", "task"))
	worker, task := ws.pair("worker")
	log, toLog := toLogFile(t)
	standby := clitest.Launch(t, ns, asLeader("k", "probe", "successor"), withProbes(ws), toLog)
	log.await("standby")
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		require.NoError(t, standby.Cmd.Process.Signal(s), "the standby has exited")
		leader.Signal(s)
		require.Equal(t, s.String(), clitest.Await(t, "the signal", worker.said))
	}
	requireSpared(t, task)

	// Other signals still go to the group.
	leader.Signal(syscall.SIGTERM)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", task.said))
	task.exit(0)
	worker.exit(0)
	select {
	case successor := <-ws.new:
		requireSpared(t, successor)
	case code := <-standby.Ended:
		require.Fail(t, "the standby has exited", "with %d", code)
	}
}

func TestAStandbyEndsWithItsTerminalAndNotBefore(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	lock, err := rivalPool(t, ns).Lock(t.Context(), "k")
	require.NoError(t, err)
	closed, onClosed := clitest.OnConsole(t)
	open, onOpen := clitest.OnConsole(t)
	ending := clitest.Launch(t, ns, asLeader("k", "probe", "orphan"), withProbes(ws), onClosed)
	staying := clitest.Launch(t, ns, asLeader("k", "probe", "successor"), withProbes(ws), onOpen)
	closed.Shows("standby")
	open.Shows("standby")
	staying.Signal(syscall.SIGHUP)
	closed.HangUp()
	ending.RequireExit(cli.ExitSignal + int(syscall.SIGHUP))
	require.NoError(t, lock.Unlock(t.Context()))
	require.Equal(t, "successor", ws.next().role)
}

func TestALeaderWhoseTerminalHasHungUpCampaignsNoMore(t *testing.T) {
	t.Parallel()
	c, console := clitest.OnConsole(t)
	ns, ws, r := launchProbed(t, 3, asLeader("k", "probe", "leader"), console)
	w := ws.next()
	c.HangUp()
	require.Equal(t, "hangup", clitest.Await(t, "HUP", w.said))
	clitest.SetAll(ns, "lock:k", "a rival", time.Hour)
	w.exit(0)
	require.Equal(t, cli.ExitLost, r.Code(), "the answers to the release show the loss")
}
