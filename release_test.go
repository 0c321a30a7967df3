package redlock

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheTallyOfARelease(t *testing.T) {
	for name, c := range map[string]struct {
		n, lacking, pending, refilled int
		lost, settled                 bool
	}{
		"no answer yet":                    {n: 3, pending: 3},
		"a minority had it":                {n: 5, pending: 3},
		"a majority had it":                {n: 5, pending: 2, settled: true},
		"the answers disagree":             {n: 3, lacking: 1, pending: 1},
		"a majority had it all the same":   {n: 5, lacking: 1, pending: 1, settled: true},
		"a minority lacked it":             {n: 5, lacking: 2, settled: true},
		"a majority lacked it":             {n: 5, lacking: 3, pending: 2, lost: true, settled: true},
		"half of an even number lacked it": {n: 4, lacking: 2, lost: true, settled: true},
		"the only node lacked it":          {n: 1, lacking: 1, lost: true, settled: true},
		"one of the majority was refilled": {n: 3, refilled: 1, pending: 1},
		"a refill is no loss":              {n: 3, refilled: 1, lacking: 1, settled: true},
	} {
		tally := lossTally{lacking: c.lacking}
		require.Equal(t, c.lost, tally.isLost(c.n), name)
		require.Equal(t, c.settled, tally.isSettled(c.n, c.pending, c.refilled), name)
	}
}
