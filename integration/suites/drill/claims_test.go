//go:build linux || darwin

package drill

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/require"
)

// A verdict claims only what was played.

// account is what --json says has happened in a scenario.
type account struct {
	Name, Verdict string
	Faults        []fault
	Services      struct {
		Locking, Refusal string
		LongestWait      float64  `json:"longest_wait_seconds"`
		Recovery         *float64 `json:"recovery_seconds"`
	}
}

type fault struct {
	Kind, Scope            string
	Nodes                  []int
	Unconfirmed, Unplanned bool
	masters
}

type masters struct {
	OldMaster      string `json:"old_master"`
	NewMaster      string `json:"new_master"`
	OldMasterState string `json:"old_master_state"`
}

func (f files) accounts() []account {
	var all struct{ Scenarios []account }
	require.NoError(f.t, json.Unmarshal([]byte(clitest.ReadFile(f.t, f.json)), &all))
	return all.Scenarios
}

// briefDelay is the restart delay of a service with briefGuard, in seconds.
const briefDelay = 5.0

func TestThreeNodesGiveNoEvidenceForTwoFailures(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	r := g.drill("two-nodes"+files.flags(), "")
	r.RequireExit(cli.ExitOK)
	require.Len(t, g.stops(), 1)
	require.Contains(t, r.Stdout.String(), "one-node=pass two-nodes=skipped")
	files.requireBesideTheVerdict(r, "two-nodes", "3 nodes tolerate only one failure")
	require.Contains(t, clitest.ReadFile(t, files.page), "1 of 2 skipped")

	played := files.accounts()[0]
	require.Equal(timing.Sensitive(t), []fault{{Kind: "stopped", Scope: "server", Nodes: []int{3}}}, played.Faults)
	require.Equal(t, "unknown", played.Services.Locking, "no service uses these nodes")
}

func TestADrillRefusesToStopTheMajorityOfServicesOnSomeOfItsNodes(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 5)
	newService(t, g.urls("")[2:], briefGuard)
	g.drill("two-nodes", "").RequireExit(cli.ExitUsage, "your services need 2 of 3 nodes", "--allow-outage")
	require.Empty(t, g.stops())
}

// The start command returns late, as one that waits for the server's health check does.
func TestTheEvidenceHasTheServicesTimeToRecover(t *testing.T) {
	t.Parallel()
	const delay = 8.0 // of a service with longGuard; that of the drill is 4 s
	g, files := newTeam(t, 3), newFiles(t)
	newService(t, g.urls(""), longGuard)
	r := g.drill("one-node"+files.flags(), "", "--start-cmd", g.script()+" start {port}; sleep 3")
	r.RequireExit(cli.ExitOK)

	got := files.accounts()[0].Services
	require.NotNil(t, got.Recovery)
	require.GreaterOrEqual(t, *got.Recovery, delay)
	require.Less(timing.Sensitive(t), *got.Recovery, delay+4)
	require.Equal(timing.Sensitive(t), "continued", got.Locking)
	page := clitest.ReadFile(t, files.page)
	for _, text := range []string{"stopped: node 3", fmt.Sprintf("after %.1f s", *got.Recovery)} {
		require.Contains(t, page, text)
		require.Contains(t, r.Stdout.String(), text)
	}
	require.NotRegexp(t, `node [12] has no vote`, page, "the picture begins before all nodes vote")
	require.NotContains(t, page, "the same process")
	require.NotContains(t, page, "services could lock", "no service is running")
	files.requireBesideTheVerdict(r, "a client of the drill stands in for your services")
}

func TestACommandThatFailsIsNoEvidenceOfAFault(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	newService(t, g.urls(""), briefGuard)
	r := g.drill("one-node"+files.flags(), "", "--stop-cmd", "false {port}", "--start-cmd", "true {port}")
	r.RequireExit(cli.ExitIncomplete)
	require.Contains(t, clitest.ReadFile(t, files.page), "stopped: node 3, attempted but not confirmed")
	got := files.accounts()[0].Services
	require.Equal(timing.Sensitive(t), "unknown", got.Locking)
	require.Nil(t, got.Recovery)
}

func TestAFailedCommandThatHasStoppedItsServerIsEvidence(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	g.drill("one-node"+files.flags(), "; false").RequireExit(cli.ExitIncomplete)
	require.Equal(t, []fault{{Kind: "stopped", Scope: "server", Nodes: []int{3}}}, files.accounts()[0].Faults)
}

// On a shared host, the commands for one server can reach another.
func TestTheAccountNamesEveryServerThatFailed(t *testing.T) {
	t.Parallel()
	t.Run("a restart", func(t *testing.T) {
		t.Parallel()
		g, files := newTeam(t, 5), newFiles(t)
		first := " " + g.ports[0]
		r := g.drill("one-node two-nodes"+files.flags(), "; "+g.script()+" stop"+first+"; sleep 0.2; "+g.script()+" start"+first)
		r.RequireExit(cli.ExitIncomplete, "node 1 has restarted", "--allow-outage")
		require.Equal(t, []string{g.ports[4], g.ports[0]}, g.stops(), "two-nodes would have taken a majority")
		require.Contains(t, files.accounts()[0].Faults, fault{Kind: "restarted", Scope: "server", Nodes: []int{1}, Unplanned: true})
		files.requireBesideTheVerdict(r, "a fault outside the plan (restarted: node 1)")
	})
	t.Run("both commands fail, after a crash of two servers", func(t *testing.T) {
		t.Parallel()
		g, files := newTeam(t, 5), newFiles(t)
		g.drill("one-node"+files.flags(), "; "+g.script()+" stop "+g.ports[0]+"; false", "--start-cmd", "false {port}").RequireExit(cli.ExitIncomplete)
		require.Equal(timing.Sensitive(t), []fault{{Kind: "stopped", Scope: "server", Nodes: []int{5}},
			{Kind: "unreachable", Scope: "server", Nodes: []int{1}, Unplanned: true}}, files.accounts()[0].Faults)
	})
	t.Run("a pause", func(t *testing.T) {
		t.Parallel()
		g, files := newTeam(t, 5), newFiles(t)
		first := " $(cat " + g.dir + "/" + g.ports[0] + "/pid)"
		r := g.drill("one-node --ttl 8s"+files.flags(), "; kill -STOP"+first, "--start-cmd", g.script()+" start {port}; kill -CONT"+first)
		r.RequireExit(cli.ExitOK)
		require.Contains(timing.Sensitive(t), files.accounts()[0].Faults, fault{Kind: "unreachable", Scope: "server", Nodes: []int{1}, Unplanned: true})
	})
}

func TestNoFailoverFollowsAnUnplannedRestart(t *testing.T) {
	t.Parallel()
	g := newTeam(t, 3)
	r := g.drill("failover --failover 2s", "", "--failover-cmd", g.script()+" stop {port}")
	hasBegun := func() bool { return g.stored(0, "lock:drill:3-4s-2s:") != nil } // and now waits for its votes
	require.Eventually(t, hasBegun, clitest.Patience, 10*time.Millisecond)
	require.NoError(t, exec.Command("sh", "-c", `"$0" stop "$1"; sleep 0.2; "$0" start "$1"`, g.script(), g.ports[0]).Run())
	r.RequireExit(cli.ExitIncomplete, "node 1 has restarted")
	require.Equal(t, g.ports[:1], g.stops())
}

func TestAStopCommandThatOnlyPausesIsNoCrash(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	newService(t, g.urls(""), briefGuard)
	pid := " $(cat " + g.dir + "/{port}/pid)"
	r := g.drill("one-node"+files.flags(), "", "--stop-cmd", "kill -STOP"+pid, "--start-cmd", "kill -CONT"+pid)
	r.RequireExit(cli.ExitOK)
	files.requireBesideTheVerdict(r, "node 3 came back as the same process")
}

func TestAnInterruptedDrillDoesNotSayThatTheServicesCouldLock(t *testing.T) {
	t.Parallel()
	g, files := newTeam(t, 3), newFiles(t)
	newService(t, g.urls(""), briefGuard)
	r := g.drill("one-node"+files.flags(), "")
	g.awaitStop()
	r.Signal(syscall.SIGINT)
	r.RequireExit(cli.ExitInterrupted)
	require.Contains(timing.Sensitive(t), clitest.ReadFile(t, files.page), "not known; while the drill watched")
	got := files.accounts()[0].Services
	require.Equal(timing.Sensitive(t), "unknown", got.Locking)
	require.Nil(t, got.Recovery)
}
