package voters

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheGateOpensWhenWaitingWouldChangeNothing(t *testing.T) {
	type row struct {
		states    []voteState
		stepping  bool
		announced int
	}
	forRows(t, map[string]row{
		"a quorum votes":         {[]voteState{voting, voting, unseen}, true, 1},
		"the last node decides":  {[]voteState{voting, away, unseen}, false, 0},
		"no quorum is in reach":  {[]voteState{voting, away, away}, false, 1},
		"a quorum has to wait":   {[]voteState{waiting, waiting, voting}, false, 1},
		"it is still recovering": {[]voteState{waiting, waiting, voting}, true, 0},
	}, func(t *testing.T, row row) {
		nodes, announced := tableOf(row.states...), 0
		g := newGate(nodes.cfg, nodes, newSettingsCheck(nodes.cfg, nodes), nil, func() { announced++ })
		g.update(0, func(n *nodeEntry) { n.step.running = row.stepping })
		g.shutIfUnsure()
		g.recheck(0)
		require.Equal(t, row.announced, announced)
		require.Equal(t, row.announced > 0, g.isOpen.Load())

		nodes.expectReconnect(func(int) bool { return true })
		g.shutIfUnsure()
		require.False(t, g.isOpen.Load(), "while the voting nodes reconnect")
	})
}

func TestAQuorumWaitsForOurVoteOnANodeThatInitHasCleared(t *testing.T) {
	nodes := tableOf(voting, voting, waiting)
	settings := newSettingsCheck(nodes.cfg, nodes)
	settings.authors[2].kind = clearedForUs
	g := newGate(nodes.cfg, nodes, settings, nil, func() {})
	g.update(2, func(n *nodeEntry) { n.votesAt = 0 })
	require.False(t, g.IsOpen(), "another client may get that node first")

	settings.authors[2].kind = ownVote
	g.update(2, func(n *nodeEntry) { n.state = voting })
	require.True(t, g.IsOpen())
}
