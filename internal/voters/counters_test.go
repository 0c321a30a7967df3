package voters

import (
	"testing"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/stretchr/testify/require"
)

func TestWhoseCountersANodeNeeds(t *testing.T) {
	type row struct {
		others      [2]voteState
		givers      []int
		asked       clock.Mono // the collection opens at 0
		ok, byClock bool
	}
	forRows(t, map[string]row{
		"a majority's":             {[...]voteState{voting, voting}, []int{2, 1}, 0, true, false},
		"one is missing":           {[...]voteState{voting, voting}, []int{2}, 0, false, false},
		"they were read too early": {[...]voteState{voting, voting}, []int{2, 1}, -1, false, false},
		"those of all that vote":   {[...]voteState{away, voting}, []int{2}, 0, true, true},
		"another may vote":         {[...]voteState{unseen, voting}, []int{2}, 0, false, false},
		"we may be cut off":        {[...]voteState{away, away}, nil, 0, false, false},
	}, func(t *testing.T, row row) {
		nodes := tableOf(waiting, row.others[0], row.others[1])
		cc := newCounterCopier(nodes.cfg, nodes)
		cc.collect(0, 0)
		for _, i := range row.givers {
			require.True(t, cc.areWantedFrom(i))
			cc.add(i, map[string]string{"s": fence.Text(uint64(i))}, row.asked)
		}
		top, byClock, ok := cc.collect(0, 0)
		if require.Equal(t, row.ok, ok); ok {
			require.Equal(t, row.byClock, byClock)
			require.Equal(t, fence.Text(2), top["s"])
		}
	})
}

func TestOnlyCountersBeyondAGuardSkipAWait(t *testing.T) {
	for ahead, want := range map[uint64]uint64{50e6: 50e6, 51e6: 111e6} {
		stripes := map[string]string{fence.StripeNames[0]: fence.Text(ahead)}
		require.Equal(t, want != ahead, tableOf(waiting).cfg.jumpAhead(stripes, 0))
		require.Equal(t, fence.Text(want), stripes[fence.StripeNames[0]])
	}
}
