//go:build linux || darwin

package run

import (
	"bufio"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cli/clitest"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const guardTTL = 2 * time.Second

// freezeMajority freezes three of five nodes and returns a time at which no lock of guardTTL on them can still be valid.
func freezeMajority(ns *redlocktest.Nodes) time.Time { return freezeMajorityUnder(ns, guardTTL) }

// freezeMajorityUnder is freezeMajority for another TTL.
func freezeMajorityUnder(ns *redlocktest.Nodes, ttl time.Duration) time.Time {
	for i := range 3 {
		ns.Node(i).Freeze()
	}
	return time.Now().Add(ttl * 99 / 100)
}

func TestTheWholeGroupIsGoneByTheDeadline(t *testing.T) {
	ns, ws, r := launchProbed(t, 5, underLock("k --ttl 2s --grace 900ms", "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	deadline := freezeMajority(ns)

	require.Equal(t, "terminated", clitest.Await(t, "TERM", leader.said))
	asked := time.Now()
	require.Equal(t, "terminated", clitest.Await(t, "TERM", member.said))
	for _, w := range []*probe{leader, member} {
		died := clitest.Await(t, "death", w.death)
		require.False(t, died.After(deadline), "%s outlived the deadline by %v", w.role, died.Sub(deadline))
		assert.Greater(timing.Sensitive(t), died.Sub(asked), 300*time.Millisecond, "KILL came with TERM")
	}
	r.RequireExit(cli.ExitLost)
	require.Contains(t, r.Stderr.String(), "no answer within", "the reason of a node")
	require.Contains(t, r.Stderr.String(), "KILL to the command")
}

func TestACommandThatEndsOnTermIsStillALoss(t *testing.T) {
	ns, ws, r := launchProbed(t, 5, underLock("k --ttl 2s", "probe", "w"))
	w := ws.next()
	deadline := freezeMajority(ns)
	require.True(t, clitest.Await(t, "death", w.death).Before(deadline))
	require.Equal(t, cli.ExitLost, r.Code(), "it exited with 0")
	require.Contains(t, r.Stderr.String(), "it exited with 0")
	require.NotContains(t, r.Stderr.String(), "KILL")
}

func TestABackgroundChildOfAShellIsGoneAfterALoss(t *testing.T) {
	ns := redlocktest.Start(t, 5)
	out, in, err := os.Pipe()
	require.NoError(t, err)
	defer out.Close()
	r := clitest.Launch(t, ns, []string{"run", "k", "--ttl", "2s", "--", "sh", "-c", "sleep 100 & echo $!; wait"},
		func(c *exec.Cmd) { c.Stdout = in })
	require.NoError(t, in.Close())
	lines := bufio.NewReader(out)
	first, err := lines.ReadString('\n')
	require.NoError(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(first))
	require.NoError(t, err)
	require.NoError(t, syscall.Kill(pid, 0), "it never ran")

	freezeMajority(ns)
	r.RequireExit(cli.ExitLost)
	require.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
}

func TestAShortOutageEndsNothing(t *testing.T) {
	ns, ws, r := launchProbed(t, 5, underLock("k --ttl 4s --grace 500ms", "probe", "w"))
	w := ws.next()
	freezeMajority(ns)
	require.Eventually(t, func() bool { return ns.Node(0).Pending() > 0 }, clitest.Patience, time.Millisecond, "no renewal came")
	for i := range 3 {
		ns.Node(i).Thaw()
	}
	moreRounds(t, ns.Node(0), 4) // longer than the lock would have lasted without a renewal
	require.Empty(timing.Sensitive(t), w.said, "it was told to end")
	w.exit(6)
	r.RequireExit(6)
}

func TestAnEarlierLossKillsAtOnce(t *testing.T) {
	ns, ws, r := launchProbed(t, 5, underLock("k --ttl 4s --grace 200ms", "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	awaitKey(t, ns.Node(4), "lock:k")
	for i := range 3 {
		ns.Node(i).Set("lock:k", "another", 0)
	}
	// The next renewal is refused, and the other nodes release the lock.
	given := func() bool { _, has := ns.Node(4).Get("lock:k"); return !has }
	require.Eventually(t, given, clitest.Patience, time.Millisecond, "the loss did not come")
	limit := time.Now().Add(300 * time.Millisecond)
	require.True(t, clitest.Await(t, "death", leader.death).Before(limit))
	require.True(t, clitest.Await(t, "death", member.death).Before(limit))
	r.RequireExit(cli.ExitLost, "KILL to the command: lock on \"k\" lost")
	require.Contains(t, r.Stderr.String(), "not ours")
	require.NotContains(t, r.Stderr.String(), "TERM to the command")
}

func TestMaxHoldEndsTheCommandInTime(t *testing.T) {
	ns, ws := redlocktest.Start(t, 3), startProbes(t)
	began := time.Now()
	r := clitest.Launch(t, ns, underLock("k --ttl 20s --max-hold 3s --grace 1500ms", "probe", "w"), withProbes(ws))
	r.RequireExit(cli.ExitLost)
	require.Eventually(timing.Sensitive(t), func() bool { return len(ws.new) > 0 }, time.Second, time.Millisecond,
		"the hold was over before the command had started: %s", &r.Stderr)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", ws.next().said))
	require.Less(timing.Sensitive(t), time.Since(began), 5*time.Second)
	require.Contains(t, r.Stderr.String(), "--max-hold 3s is over")
	requireFree(t, ns, "lock:k")
}

func TestWhatACommandLeavesBehindEndsBeforeTheUnlock(t *testing.T) {
	ns, ws, r := launchProbed(t, 3, underLock("k --ttl 5s --grace 500ms", "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	awaitKey(t, ns.Node(0), "lock:k")
	leader.exit(4)
	require.Equal(t, "terminated", clitest.Await(t, "TERM", member.said))
	held, _ := ns.Node(0).Get("lock:k")
	require.NotEmpty(t, held, "unlocked while a process was left")
	clitest.Await(t, "death", member.death)
	r.RequireExit(4, "left processes behind")
	requireFree(t, ns, "lock:k")
}

func TestTheLockIsRenewedForAsLongAsTheCommandRuns(t *testing.T) {
	ns, ws, r := launchProbed(t, 3, underLock("k --ttl 3s", "probe", "w"))
	w := ws.next()
	moreRounds(t, ns.Node(0), 4) // one a second: longer than the lock would have lasted without
	require.Empty(timing.Sensitive(t), w.said, "it was told to end")
	w.exit(0)
	r.RequireExit(0)
}

func TestAClosedStderrDoesNotEndRedlock(t *testing.T) {
	ns, ws := redlocktest.Start(t, 5), startProbes(t)
	in, out, err := os.Pipe()
	require.NoError(t, err)
	r := clitest.Launch(t, ns, underLock("k --ttl 2s", "probe", "leader", "stubborn", "member"), withProbes(ws),
		func(c *exec.Cmd) { c.Stderr = out })
	leader, member := ws.pair("leader")
	require.NoError(t, in.Close())
	require.NoError(t, out.Close())
	deadline := freezeMajority(ns)
	require.False(t, clitest.Await(t, "death", leader.death).After(deadline))
	require.False(t, clitest.Await(t, "death", member.death).After(deadline))
	r.RequireExit(cli.ExitLost)
}
