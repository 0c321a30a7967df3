package clockcheck

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestOnlyReadingsThatEncloseAJumpRefuteIt(t *testing.T) {
	cfg := Config{Drift: clock.Drift{Factor: 0.01, Floor: ms(2)}, Timeout: ms(250)}
	for name, row := range map[string]struct {
		jump        time.Duration // of a near suspect, between its readings at 1000 and 2000 ms
		first, last int           // when the witness was read, in round trips of 200 ms
		shows       time.Duration
		want        verdict
	}{
		"before and after":             {time.Minute, 800, 2200, 0, agrees},
		"it shows the same":            {time.Minute, 800, 2200, time.Minute, deviates},
		"it shows the opposite":        {time.Minute, 800, 2200, -time.Minute, cannotTell},
		"its reply was on the way":     {time.Minute, 800, 1950, 0, cannotTell},
		"first read at the same time":  {time.Minute, 1050, 2200, 0, steady},
		"first read later":             {time.Minute, 1200, 2200, 0, cannotTell},
		"the same, for a small jump":   {ms(500), 1200, 2200, 0, steady},
		"too far away for such a jump": {ms(100), 800, 2200, 0, steady},
	} {
		var b baselines
		for _, s := range []Sample{reading(ms(row.first), ms(200), 0), reading(ms(row.last), ms(200), row.shows)} {
			b.compare(cfg.Drift, s)
			b.keep(s, 0)
		}
		j := measure(cfg.Drift, ahead, reading(ms(1000), 0, 0), reading(ms(2000), 0, row.jump))
		require.Equal(t, row.want, cfg.answerBy(&b, j).verdict, "the verdict of a witness: %s", name)
	}
}

func TestWhoseClockIsWrong(t *testing.T) {
	for name, row := range map[string]struct {
		answers  tally // of five nodes
		repeated bool
		want     outcome
	}{
		"a majority deviates":            {tally{deviate: 3}, false, ours},
		"a majority agrees with us":      {tally{deviate: 1, agree: 3}, false, theirs},
		"more will answer":               {tally{deviate: 1, agree: 2}, false, pending},
		"no more will":                   {tally{deviate: 1, agree: 2, complete: true}, false, theirs},
		"a tie":                          {tally{deviate: 1, agree: 1, complete: true}, false, probablyTheirs},
		"the others are too far away":    {tally{deviate: 1, sound: 3, complete: true}, false, undecided},
		"too few answer":                 {tally{deviate: 1, sound: 2, complete: true}, false, ours},
		"the same, about an old suspect": {tally{deviate: 1, sound: 2, complete: true}, true, undecided},
	} {
		require.Equal(t, row.want, row.answers.outcome(3, row.repeated), name)
	}
}
