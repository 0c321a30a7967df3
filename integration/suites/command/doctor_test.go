//go:build linux || darwin

package command

import (
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const stateKey = "lock:redlock:node"

func markerOf(t *testing.T, n *redlocktest.Node) string {
	t.Helper()
	marker, err := n.Client().HGet(t.Context(), stateKey, "marker").Result()
	require.NoError(t, err)
	return marker
}

func TestDoctorNeverSaysThatLocksWorkWhileNodesDisagree(t *testing.T) {
	for first, want := range map[string]struct {
		code int
		says string
	}{
		"n=1 k=1 guard=30000": {cli.ExitIncomplete, "nobody gets a new lock"},
		"n=3 k=2 guard=60000": {cli.ExitFailed, "2 of 3 nodes vote, but the nodes disagree"},
	} {
		ns := redlocktest.Start(t, 3)
		for i, settings := range []string{first, "n=3 k=2 guard=30000", "n=3 k=2 guard=30000"} {
			marker := strings.Replace(markerOf(t, ns.Node(i)), "cleared", settings+" failover=15000 stripes=1024", 1) + " votes"
			require.NoError(t, ns.Node(i).Client().HSet(t.Context(), stateKey, "marker", marker).Err())
		}
		out, _ := look(t, ns, nil, want.code, "doctor")
		require.NotContains(t, out, "locks work")
		require.Contains(t, out, want.says)
		require.Contains(t, out, first)
		require.Contains(t, markerOf(t, ns.Node(0)), first, "doctor changes nothing")
	}
}

func TestDoctorSaysForEachNodeWhatToDo(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	out, _ := look(t, ns, nil, cli.ExitOK, "doctor")
	require.Contains(t, out, "all 3 nodes vote")

	ns.Node(0).FlushAll()
	out, _ = look(t, ns, nil, cli.ExitFailed, "doctor")
	require.Contains(t, out, "Run redlock init only if it never had a lock")
	require.Contains(t, out, "2 of 3 nodes vote, and 2 are needed: locks work")

	ns.Node(1).Stop()
	out, _ = look(t, ns, nil, cli.ExitIncomplete, "doctor")
	require.Contains(t, out, "connection refused")
	require.Contains(t, out, "nobody gets a new lock")
	require.Equal(t, 5, strings.Count(out, "\n"), "a line for the prefix, one for each node, and one for all")
}

func TestDoctorNoticesNodesThatAnswerAndRefuseLocks(t *testing.T) {
	for _, c := range []struct{ says, want, command string }{
		{"MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk.", "MISCONF", "hset"},
		{redlocktest.OOM, "OOM", "hset"},
		{redlocktest.NOREPLICAS, "NOREPLICAS", "hset"},
		{"NOPERM this user has no permissions to run the 'evalsha' command", "grant it +evalsha", "evalsha"},
	} {
		ns := redlocktest.Start(t, 3)
		look(t, ns, nil, cli.ExitOK, "ready", "--wait", "30")
		ns.Node(0).Fail(c.says, c.command)
		ns.Node(1).Fail(c.says, c.command)
		out, _ := look(t, ns, nil, cli.ExitIncomplete, "doctor")
		require.Equal(t, 2, strings.Count(out, "NO VOTE: "), out)
		require.Contains(t, out, c.want)
	}
}

func TestDoctorKnowsServicesThatAllowEviction(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	for _, n := range ns.All() {
		n.SetInfo("maxmemory", "1000000000")
		n.SetInfo("maxmemory_policy", "allkeys-lru")
	}
	look(t, ns, nil, cli.ExitIncomplete, "doctor")
	look(t, ns, nil, cli.ExitOK, "doctor", "--eviction-allowed")
}

func TestDoctorSaysWhichWayAClockIsWrong(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).StepClock(-10 * time.Second)
	out, _ := look(t, ns, nil, cli.ExitOK, "doctor")
	require.Regexp(t, `its clock is (9|10)(\.\d)?s behind most nodes' clocks`, out) // a reading is as exact as its round trip
}

func TestANodeThatFailsUnderTheDoctorDoesNotVote(t *testing.T) {
	ns := redlocktest.Start(t, 3)
	ns.Node(0).DropReplies(1, "HSET")
	out, _ := look(t, ns, nil, cli.ExitFailed, "doctor")
	require.Contains(t, out, "2 of 3 nodes vote")
}

// As in --nodes-file <(a command that prints secrets).
func TestDoctorReadsItsNodesFromAPipe(t *testing.T) {
	urls := strings.NewReader(strings.Join(redlocktest.Start(t, 3).URLs(), "\n"))
	clitest.Launch(t, nil, []string{"doctor", "--nodes-file", "/dev/stdin"}, clitest.Stdin(urls)).RequireExit(cli.ExitOK)
}
