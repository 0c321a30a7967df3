package command

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestLeadLogsEachChangeOfStateToAFile(t *testing.T) {
	t.Parallel()
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	host := func(label, flags, then string) *logFile {
		log, toLog := toLogFile(t)
		clitest.Launch(t, ns, asLeader("k "+flags+" --label "+label, "probe", label), withProbes(ws), toLog)
		log.await(then)
		return log
	}
	a := host("a", "", `leading "k" as "a", with fencing token [1-9]`)
	const quick = "--ttl 6s --grace 100ms"
	logs := map[string]*logFile{"b": host("b", quick, `standby for "k": the leader is "a"`), "c": host("c", quick, `the leader is "a"`)}

	// 1. The leader changes. A standby makes another attempt once it has subscribed, and then none
	// while it stays in the queue.
	moreRounds(t, ns.Node(0), 8)
	ws.next().exit(3)
	a.await(`no longer leading "k": the command has ended \(it exited with 3\)`)
	second := ws.next().role
	third := logs[map[string]string{"b": "c", "c": "b"}[second]]
	third.await(`the leader is "` + second + `"`)
	require.Equal(t, 2, strings.Count(third.text(), "\n"), third.text())

	// 2. The nodes hang.
	for _, n := range ns.All() {
		n.Freeze()
	}
	third.await(`the leader is "` + second + `"\n(?s:.*)standby for "k": .*no quorum`)
	logs[second].await(`leading "k" as "` + second + `"(?s:.*)no longer leading "k": .*lock(?s:.*)standby for "k": .*no quorum`)
}

func TestAQuietLeadLogsNoStates(t *testing.T) {
	t.Parallel()
	r := clitest.Launch(t, redlocktest.Start(t, 3), asLeader("-q k", "exit", "0"))
	r.RequireExit(0)
	require.NotRegexp(t, "leading|standby", r.Stderr.String())
}

func TestAStoppedJobIsWarnedOf(t *testing.T) {
	t.Parallel()
	for role, args := range map[string]string{
		"command": "lead k --ttl 10m --guard 0 --prefix slow:", // no search comes in time
		"child":   "run k --ttl 4s --grace 100ms",
	} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			ns, ws := redlocktest.Start(t, 3), startProbes(t)
			log, toLog := toLogFile(t)
			clitest.Launch(t, ns, shellJob(args, "exec $P command stubborn child"), withProbes(ws), toLog)
			w := ws.byRole(2)[role]
			require.NoError(t, syscall.Kill(w.pid, syscall.SIGSTOP))
			log.await(fmt.Sprintf("warning: process %d of the job is stopped", w.pid))
		})
	}
}

// The nodes return during the grace, so the lock lasts, and nothing kills a command that ignores
// its TERM.
func TestALeaderThatIgnoresItsGraceIsWarnedOfInTermsOfTheJob(t *testing.T) {
	t.Parallel()
	log, toLog := toLogFile(t)
	ns, ws, _ := launchProbed(t, 3, asLeader("k --ttl 6s --grace 3s", "probe", "leader", "stubborn"), toLog)
	w := ws.next()
	failAll(ns, "ERR not now", "evalsha")
	require.Equal(t, "terminated", clitest.Await(t, "TERM", w.said))
	failAll(ns, "")
	log.await("still runs 6s after TERM|KILL")
	require.NotContains(t, log.text(), "KILL")
	w.exit(0)
	ws.next()
	log.await(`no longer leading(?s:.*)leading "k" as`)
	require.NotContains(t, log.text(), "ctx")
}

// The watcher learns of a renewal a little later. If redlock is stopped in between, its job is
// killed under a lock that has had no grace.
func TestALeaderCampaignsAgainAfterItsWatcherKilledTheJobEarly(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, asLeader("k --ttl 4s --grace 100ms", "probe", "leader"))
	w := ws.next()
	moreRounds(t, ns.Node(2), 1)
	time.Sleep(20 * time.Millisecond) // aims at that gap; the outcome must be the same beside it
	r.Signal(syscall.SIGSTOP)
	clitest.Await(t, "the job's end", w.death)
	r.Signal(syscall.SIGCONT)
	select {
	case again := <-ws.new:
		again.exit(7)
		r.RequireExit(7)
	case code := <-r.Ended:
		require.Fail(t, "lead has given up", "with %d", code)
	}
}

func TestACommandThatExitsByItselfEndsTheCampaignEvenIfAGraceFollows(t *testing.T) {
	t.Parallel()
	log, toLog := toLogFile(t)
	ns, ws, r := launchProbed(t, 3, asLeader("k --ttl 9s --grace 4500ms", "probe", "leader", "stubborn", "leftover"), toLog)
	leader, leftover := ws.pair("leader")
	moreRounds(t, ns.Node(2), 1)
	failAll(ns, "ERR not now", "evalsha")
	moreRounds(t, ns.Node(2), 1) // 3 s later, 1.5 s before the grace
	leader.exit(4)
	clitest.Await(t, "the leftover's end", leftover.death)
	log.await("no longer leading")
	require.Contains(t, log.text(), "it exited with 4", "the grace came before the exit")
	r.RequireExit(4)
}
