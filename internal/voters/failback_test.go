package voters

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAMasterThatReturnsAfterASuccessorLosesItsMarker(t *testing.T) {
	for name, row := range map[string]struct {
		between serverSighting
		at      int
		invalid bool
	}{
		"a successor has voted":        {serverSighting{run: "new", fit: true, votes: true}, 60, true},
		"it has only waited":           {serverSighting{run: "new", fit: true}, 60, false},
		"it was unfit":                 {serverSighting{run: "new", votes: true}, 60, false},
		"it voted too early to be one": {serverSighting{run: "new", fit: true, votes: true}, 10, false},
		"it was another node's server": {serverSighting{run: "other", fit: true, votes: true}, 60, false},
		"a cluster has confirmed it":   {serverSighting{run: "new", fit: true, sharded: true, confirmed: true}, 10, true},
	} {
		nodes := tableOf(voting, voting)
		fd, old := newFailbackDetector(nodes.cfg, nodes), serverSighting{run: "old", fit: true, marked: true, votes: true}
		fd.observe(1, serverSighting{run: "other", fit: true}, 0)
		fd.observe(0, old, 0)
		fd.observe(0, row.between, second(row.at))
		fd.observe(0, old, second(row.at+1))
		require.Equal(t, row.invalid, nodes.isMarkerInvalid(0), name)
	}
}
