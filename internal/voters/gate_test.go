package voters

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheGateOpensWhenWaitingWouldChangeNothing(t *testing.T) {
	type row struct {
		states    []state
		stepping  bool
		announced int
	}
	forRows(t, map[string]row{
		"a quorum votes":        {[]state{voting, voting, unseen}, true, 1},
		"the last node decides": {[]state{voting, away, unseen}, false, 0},
		"no quorum is in reach": {[]state{voting, away, away}, false, 1},
		"a quorum has to wait":  {[]state{waiting, waiting, voting}, false, 1},
		"it is still healing":   {[]state{waiting, waiting, voting}, true, 0},
	}, func(t *testing.T, row row) {
		nodes, announced := tableOf(row.states...), 0
		g := newGate(nodes.rules, nodes, newFounding(nodes.rules, nodes), nil, func() { announced++ })
		g.update(0, func(n *status) { n.stepping = row.stepping })
		g.shutIfUnsure()
		g.review(0)
		require.Equal(t, row.announced, announced)
		require.Equal(t, row.announced > 0, g.isOpen.Load())

		nodes.expectVoting(func(int) bool { return true })
		g.shutIfUnsure()
		require.False(t, g.isOpen.Load(), "while the voting nodes reconnect")
	})
}
