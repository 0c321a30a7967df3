//go:build linux || darwin

package command

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// With this TTL, a renewal has 3 s to succeed. Otherwise the job gets TERM 3 s before the deadline,
// and KILL 1 s before it. A busy machine does not use up these margins.
const (
	shortTTL = 9 * time.Second
	validity = shortTTL * 99 / 100
)

var withShortTTL = " --ttl " + shortTTL.String()

// freezeMajority freezes three of five nodes and returns a time at which no lock of shortTTL on
// them can still be valid.
func freezeMajority(ns *redlocktest.Nodes) time.Time {
	for i := range 3 {
		ns.Node(i).Freeze()
	}
	return time.Now().Add(validity)
}

func TestTheWholeGroupIsGoneByTheDeadline(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 5, underLock("k --single-child=false"+withShortTTL, "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	deadline := freezeMajority(ns)

	require.Equal(t, "terminated", clitest.Await(t, "TERM", leader.said))
	asked := time.Now()
	require.Equal(t, "terminated", clitest.Await(t, "TERM", member.said))
	for _, w := range []*probe{leader, member} {
		died := clitest.Await(t, "death", w.death)
		require.False(t, died.After(deadline), "%s outlived the deadline by %v", w.role, died.Sub(deadline))
		assert.Greater(t, died.Sub(asked), 300*time.Millisecond, "KILL came with TERM")
	}
	r.RequireExit(cli.ExitLost, "no answer within", "KILL to the command")
}

func TestACommandThatEndsOnTermIsStillALoss(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 5, shellJob("run k"+withShortTTL, "$P background & exec $P command"))
	command, background := ws.pair("command")
	deadline := freezeMajority(ns)
	requireEndedBy(t, deadline, command)
	requireEndedBy(t, deadline, background)
	r.RequireExit(cli.ExitLost, "it exited with 0")
	require.NotContains(t, r.Stderr.String(), "KILL")
	require.ErrorIs(t, syscall.Kill(background.pid, 0), syscall.ESRCH)
}

func TestTheLockIsRenewedThroughAShortOutage(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 5, underLock("k --ttl 6s --grace 100ms", "probe", "w"))
	w := ws.next()
	freezeMajority(ns)
	require.Eventually(t, func() bool { return ns.Node(0).Pending() > 0 }, clitest.Patience, time.Millisecond, "no renewal came")
	for i := range 3 {
		ns.Node(i).Thaw()
	}
	moreRounds(t, ns.Node(0), 4) // longer than the lock would have lasted without a renewal
	require.Empty(t, w.said, "it was told to end")
	w.exit(6)
	r.RequireExit(6)
}

func TestAnEarlierLossKillsAtOnce(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 5, underLock("k"+withShortTTL, "probe", "leader", "stubborn", "member"))
	leader, member := ws.pair("leader")
	awaitKey(t, ns.Node(4), "lock:k")
	for i := range 3 {
		ns.Node(i).Set("lock:k", "another", 0)
	}
	// The next renewal is refused, and the other nodes release the lock.
	given := func() bool { _, has := ns.Node(4).Get("lock:k"); return !has }
	require.Eventually(t, given, clitest.Patience, time.Millisecond, "the loss did not come")
	limit := time.Now().Add(2 * time.Second) // the grace would begin after 3 s
	requireEndedBy(t, limit, leader)
	requireEndedBy(t, limit, member)
	r.RequireExit(cli.ExitLost, "KILL to the command: lock on \"k\" lost", "another owner has the key")
	require.NotContains(t, r.Stderr.String(), "TERM to the command")
}

func TestMaxHoldEndsTheCommandInTime(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, underLock("k --ttl 20s --max-hold 8s --grace 3s", "probe", "w"))
	w := ws.next()
	requireEndedBy(t, time.Now().Add(8*time.Second), w)
	require.Equal(t, "terminated", <-w.said)
	r.RequireExit(cli.ExitLost, "--max-hold 8s is over")
	requireFree(t, ns, "lock:k")
}

func TestWhatACommandLeavesBehindEndsBeforeTheUnlock(t *testing.T) {
	t.Parallel()
	ns, ws, r := launchProbed(t, 3, underLock("k --wait-children=false --grace 3s", "probe", "leader", "stubborn", "member"))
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

func TestAClosedStderrDoesNotEndRedlock(t *testing.T) {
	t.Parallel()
	in, out, err := os.Pipe()
	require.NoError(t, err)
	ns, ws, r := launchProbed(t, 5, underLock("k"+withShortTTL, "probe", "leader", "stubborn", "member"), func(c *exec.Cmd) { c.Stderr = out })
	leader, member := ws.pair("leader")
	require.NoError(t, in.Close())
	require.NoError(t, out.Close())
	deadline := freezeMajority(ns)
	requireEndedBy(t, deadline, leader)
	requireEndedBy(t, deadline, member)
	r.RequireExit(cli.ExitLost)
}
