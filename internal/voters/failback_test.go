package voters

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMasterThatReturnsAfterASuccessorIsRevoked(t *testing.T) {
	for name, row := range map[string]struct {
		between sighting
		at      int
		revoked bool
	}{
		"a successor has voted":        {sighting{run: "new", fit: true, votes: true}, 60, true},
		"it has only waited":           {sighting{run: "new", fit: true}, 60, false},
		"it was unfit":                 {sighting{run: "new", votes: true}, 60, false},
		"it voted too early to be one": {sighting{run: "new", fit: true, votes: true}, 10, false},
		"it was another node's server": {sighting{run: "other", fit: true, votes: true}, 60, false},
		"a cluster has confirmed it":   {sighting{run: "new", fit: true, sharded: true, confirmed: true}, 10, true},
	} {
		nodes := tableOf(voting, voting)
		ss, old := newSuccessions(nodes.rules, nodes), sighting{run: "old", fit: true, marked: true, votes: true}
		ss.observe(1, sighting{run: "other", fit: true}, 0)
		ss.observe(0, old, 0)
		ss.observe(0, row.between, second(row.at))
		ss.observe(0, old, second(row.at+1))
		require.Equal(t, row.revoked, nodes.isRevoked(0), name)
	}
}
