//go:build linux || darwin

package drill

import (
	"encoding/json"
	"fmt"
	"syscall"
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/protocol"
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
		Locking     string
		LongestWait float64  `json:"longest_wait_seconds"`
		Recovery    *float64 `json:"recovery_seconds"`
	}
}

type fault struct {
	Kind, Scope string
	Nodes       []int
}

func (f files) accounts() []account {
	var all struct{ Scenarios []account }
	require.NoError(f.t, json.Unmarshal([]byte(clitest.ReadFile(f.t, f.json)), &all))
	return all.Scenarios
}

// briefDelay is the restart delay of a service with briefGuard, in seconds.
const briefDelay = 5.0

// promoteReplica returns a --failover-cmd for any master of c.
func promoteReplica(c *servers.Cluster) string {
	command := "case {addr} in"
	for _, m := range c.Masters() {
		command += fmt.Sprintf(" %s) redis-cli -u redis://%s cluster failover;;", m.Addr(), m.Replicas()[0].Addr())
	}
	return command + " esac"
}

func TestAFailoverInAClusterWithOneVoteIsOnTheServicesShard(t *testing.T) {
	t.Parallel()
	const prefix = "lock:orders:"
	c, files := servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: 1}), newFiles(t)
	s := newService(t, []string{c.URL(1)}, briefGuard, redlock.WithKeyPrefix(prefix))
	slot := protocol.SlotOf(prefix, 0, 1).Number
	old := c.Master(slot)
	r := launch(t, "failover --settle 0 --failover 2s --prefix "+prefix+roomy+files.flags(), "--nodes", c.URL(1), "--failover-cmd", promoteReplica(c))
	r.RequireExit(cli.ExitOK)
	require.NotEqual(t, old.Addr(), c.Master(slot).Addr(), "another shard has failed over")
	s.requireVotes()

	got := files.accounts()[0].Services
	require.Equal(t, "stalled", got.Locking)
	require.Greater(t, got.LongestWait, briefDelay-1)
	files.requireBesideTheVerdict(r, old.Addr(), "your services could take no new lock for")
}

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
	require.Equal(t, []fault{{"stopped", "server", []int{3}}}, played.Faults)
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
	got := files.accounts()[0].Services
	require.Equal(timing.Sensitive(t), "unknown", got.Locking)
	require.Nil(t, got.Recovery)
}
