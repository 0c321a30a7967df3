package roster

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestAServerCountsForATermAfterEnoughWitnessesHaveNamedIt(t *testing.T) {
	const term = 15
	type rounds = [][]clock.Instant
	resumed := clock.Instant{Mono: 1, Boot: 11}
	for name, row := range map[string]struct {
		asked rounds
		need  int
		now   clock.Instant
		left  time.Duration
	}{
		"never named":                    {nil, 1, at(0), 0},
		"named at the epoch":             {rounds{{at(0)}}, 1, at(0), 15},
		"too few witnesses":              {rounds{{at(1)}}, 2, at(1), 0},
		"rounds do not add up":           {rounds{{at(1)}, {at(2)}}, 2, at(2), 0},
		"the latest of three":            {rounds{{at(3), at(9), at(1)}}, 1, at(10), 14},
		"the second latest of three":     {rounds{{at(3), at(9), at(1)}}, 2, at(10), 8},
		"all three":                      {rounds{{at(3), at(9), at(1)}}, 3, at(10), 6},
		"a later round renews":           {rounds{{at(1)}, {at(5)}}, 1, at(10), 10},
		"an earlier round is ignored":    {rounds{{at(5)}, {at(1)}}, 1, at(10), 10},
		"a failed round changes nothing": {rounds{{at(5)}, {}}, 1, at(10), 10},
		"the end of the term":            {rounds{{at(1)}}, 1, at(16), 0},
		"long after the term":            {rounds{{at(1)}}, 1, at(99), 0},
		"a suspension counts":            {rounds{{at(1)}}, 1, resumed, 5},
		"renewed after a suspension":     {rounds{{at(1)}, {resumed}}, 1, resumed, 15},
		"no witness is never enough":     {rounds{{}}, 0, at(0), 0},
	} {
		t.Run(name, func(t *testing.T) {
			var w WitnessTerm
			for _, asked := range row.asked {
				w.Renew(asked, row.need)
			}
			require.Equal(t, row.left, w.Left(term, row.now))
		})
	}
}

func TestRenewLeavesItsArgumentInOrder(t *testing.T) {
	asked := []clock.Instant{at(3), at(9), at(1)}
	new(WitnessTerm).Renew(asked, 2)
	require.Equal(t, []clock.Instant{at(3), at(9), at(1)}, asked)
}
