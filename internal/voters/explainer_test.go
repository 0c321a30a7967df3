package voters

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTheOutlookIsTheEndOfTheWaitThatCompletesAQuorum(t *testing.T) {
	type row struct {
		first state // the others wait for 20 and 60 s
		why   error // of the second
		want  time.Duration
	}
	forRows(t, map[string]row{
		"one vote is missing":           {voting, nil, 20 * time.Second},
		"two are":                       {away, nil, time.Minute},
		"the shorter wait has no bound": {voting, reasonContended, time.Minute},
		"time is not enough":            {unfit, reasonContended, 0},
	}, func(t *testing.T, row row) {
		nodes := tableOf(row.first, waiting, waiting)
		nodes.nodes[1].until, nodes.nodes[1].why = second(20), row.why
		r := nodes.rules
		e := explainer{r, nodes, newClockJudge(r, nodes, nil), newCounters(r, nodes)}
		require.Equal(t, row.want, e.outlook(nil).In)
	})
}
