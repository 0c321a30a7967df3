package voters

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheForecastIsTheEndOfTheWaitThatCompletesAQuorum(t *testing.T) {
	type row struct {
		first voteState // the others wait for 20 and 60 s
		why   error     // of the second
		want  time.Duration
	}
	forRows(t, map[string]row{
		"one vote is missing":           {voting, nil, 20 * time.Second},
		"two are":                       {away, nil, time.Minute},
		"the shorter wait has no bound": {voting, reasonContended, time.Minute},
		"time is not enough":            {unfit, reasonContended, 0},
	}, func(t *testing.T, row row) {
		nodes := tableOf(row.first, waiting, waiting)
		nodes.nodes[1].votesAt, nodes.nodes[1].why = second(20), row.why
		cfg := nodes.cfg
		e := voteExplainer{cfg, nodes, newClockJudge(cfg, nodes, nil), newCounterCopier(cfg, nodes)}
		require.Equal(t, row.want, e.forecastQuorum(nil).In)
	})
}
