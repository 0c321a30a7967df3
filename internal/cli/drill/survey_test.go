package drill

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/testkit/clitest"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestANodeWithoutAVoteMustShowThatItIsTheServices(t *testing.T) {
	old := roster.Bootstrap([]string{"a", "b", "c"}, []roster.ID{1, 2, 3}, nil, time.Unix(1, 0))
	replaced := roster.Bootstrap([]string{"a", "b", "d"}, []roster.ID{1, 2, 4}, nil, time.Unix(2, 0))
	for name, c := range map[string]struct {
		third    string // the drill's name for the node without a vote
		rosters  []roster.Roster
		stranger bool
	}{
		"it has restarted empty":                     {third: "c", rosters: []roster.Roster{old[0], old[1], {}}},
		"it has restarted, and has another spelling": {third: "c.example", rosters: old},
		"it is empty, and has another name":          {third: "d", rosters: []roster.Roster{old[0], old[1], {}}, stranger: true},
		"it has been replaced":                       {third: "c", rosters: []roster.Roster{replaced[0], replaced[1], old[2]}, stranger: true},
		"there is no roster":                         {third: "c", rosters: make([]roster.Roster, 3), stranger: true},
	} {
		v := services{nodes: &cli.Nodes{List: cli.NodeList{URLs: []string{"a", "b", c.third}}}}
		health := &redlock.Health{Nodes: []*redlock.NodeHealth{{Node: "a.example"}, {Node: "b"}, {Node: c.third, Problem: "it restarted"}}}
		if found := v.findStranger(health, c.rosters); c.stranger {
			require.Same(t, health.Nodes[2], found, name)
		} else {
			require.Nil(t, found, name)
		}
	}
}

func TestTheSurveyExplainsASilentNodeUntilThatHasAnswered(t *testing.T) {
	ns := redlocktest.Start(t, 1)
	proxy, err := redlocktest.NewProxy(strings.TrimPrefix(ns.URLs()[0], "redis://"))
	require.NoError(t, err)
	defer proxy.Close()
	list := cli.NodeList{URLs: []string{proxy.Addr()}, Prefix: "lock:"}
	nodes, err := openUserNodes(t.Context(), list, keyspace{}, nodeCommands{}, false)
	require.NoError(t, err)
	defer nodes.Close()
	require.NoError(t, proxy.Refuse(true))
	v, err := surveyServices(t.Context(), list, time.Second, 0)
	require.NoError(t, err)
	s := newScenarioRun(t.Context(), newTimeline(io.Discard, nil), nodes, time.Second, &pace{services: v}, redlocktest.NewHistory(), "")

	// A new diagnosis would find that the node accepts connections.
	require.NoError(t, proxy.Refuse(false))
	proxy.BlackHole(true)
	require.ErrorContains(t, s.checkReachable(t.Context()), "refused")

	proxy.BlackHole(false)
	require.Eventually(t, func() bool { return s.checkReachable(t.Context()) == nil }, clitest.Patience, stateInterval)
	proxy.BlackHole(true)
	require.ErrorContains(t, s.checkReachable(t.Context()), "no connection within")
}

func TestTheSurveyNamesSilentSentinels(t *testing.T) {
	proxy, err := redlocktest.NewProxy("")
	require.NoError(t, err)
	defer proxy.Close()
	proxy.BlackHole(true)
	list := cli.NodeList{URLs: []string{"redis+sentinel://" + proxy.Addr() + "?master_name=m&dial_timeout=200ms"}, Prefix: "lock:"}
	v, err := surveyServices(t.Context(), list, time.Second, 0)
	require.NoError(t, err)
	require.Contains(t, v.why, "no Sentinel names the master")

	// A ping's own deadline may end before the dial's.
	s := &scenarioRun{pace: &pace{services: v}}
	require.Equal(t, v.silent[0], s.explainPing(t.Context(), &userNodes{Nodes: v.nodes}, 0, context.DeadlineExceeded))
}
