package lease

import (
	"slices"
	"testing"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestTheVerdictOfATally(t *testing.T) {
	for name, c := range map[string]struct {
		tally
		want Verdict
	}{
		"no answer yet":                         {tally{nodes: 5, need: 3}, Undecided},
		"a majority grants":                     {tally{nodes: 5, need: 3, granted: 3}, Won},
		"the last answer decides":               {tally{nodes: 5, need: 3, granted: 2, denied: 2}, Undecided},
		"a majority denies":                     {tally{nodes: 5, need: 3, denied: 3}, Refused},
		"half of an even number denies":         {tally{nodes: 4, need: 3, denied: 2}, Refused},
		"one denies where all are needed":       {tally{nodes: 5, need: 5, denied: 1}, Refused},
		"a majority is silent":                  {tally{nodes: 5, need: 3, silent: 3}, Unknown},
		"out of reach, but perhaps held":        {tally{nodes: 5, need: 3, denied: 2, silent: 1}, Undecided},
		"a split vote with a silent node":       {tally{nodes: 5, need: 3, granted: 2, denied: 2, silent: 1}, Unknown},
		"revoked on a majority":                 {tally{nodes: 3, need: 2, rivalNeeds: 2, denied: 2, revoked: 2}, Refused},
		"revoked, or open to a rival":           {tally{nodes: 3, need: 2, rivalNeeds: 2, denied: 2, revoked: 1}, Undecided},
		"one mark stops a rival that needs all": {tally{nodes: 3, need: 2, rivalNeeds: 3, denied: 2, revoked: 1}, Refused},
	} {
		require.Equal(t, c.want, c.verdict(), name)
	}
}

// For every order of answers: there is a verdict exactly when all ways to go on have the same one.
func TestAVerdictIsFinalAndAsEarlyAsPossible(t *testing.T) {
	var certain func(tally) Verdict
	certain = func(now tally) Verdict {
		if now.pending() == 0 {
			require.NotEqual(t, Undecided, now.verdict(), "%+v", now)
			return now.verdict()
		}
		var outcomes []Verdict
		for _, answer := range []protocol.Kind{protocol.Granted, protocol.Denied, protocol.NoAnswer} {
			next := now
			next.add(answer)
			outcomes = append(outcomes, certain(next))
		}
		want := Undecided
		if len(slices.Compact(outcomes)) == 1 {
			want = outcomes[0]
		}
		require.Equal(t, want, now.verdict(), "%+v", now)
		return want
	}
	for n := 1; n <= 7; n++ {
		for need := protocol.Majority(n); need <= n; need++ {
			certain(tally{nodes: n, need: need})
		}
	}
}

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
		got := tally{nodes: c.n, granted: c.n - c.pending, lacking: c.lacking}
		require.Equal(t, c.lost, got.isLost(), name)
		require.Equal(t, c.settled, got.isSettled(c.refilled), name)
	}
}
