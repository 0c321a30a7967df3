package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestOnlyReadingsThatEncloseAJumpRefuteIt(t *testing.T) {
	cfg := newConfig(Options{Drift: clock.Drift{Factor: 0.01, Floor: ms(2)}, BaseTimeout: ms(250)})
	for name, row := range map[string]struct {
		jump        time.Duration // of a near suspect, between its readings at 1000 and 2000 ms
		first, last int           // when the witness was read, in round trips of 200 ms
		shows       time.Duration
		want        clockVerdict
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
		var b clockBaselines
		for _, s := range []ClockSample{reading(ms(row.first), ms(200), 0), reading(ms(row.last), ms(200), row.shows)} {
			b.compare(cfg.Drift, s)
			b.keep(s, 0)
		}
		j := measureJump(cfg.Drift, ahead, reading(ms(1000), 0, 0), reading(ms(2000), 0, row.jump))
		require.Equal(t, row.want, cfg.answerCrossCheck(&b, j).verdict, "the verdict of a witness: %s", name)
	}
}

func TestWhoseClockIsWrong(t *testing.T) {
	for name, row := range map[string]struct {
		answers  clockTally // of five nodes
		repeated bool
		want     crossCheckOutcome
	}{
		"a majority deviates":            {clockTally{deviate: 3}, false, blameOurClock},
		"a majority agrees with us":      {clockTally{deviate: 1, agree: 3}, false, blameSuspect},
		"more will answer":               {clockTally{deviate: 1, agree: 2}, false, outcomePending},
		"no more will":                   {clockTally{deviate: 1, agree: 2, complete: true}, false, blameSuspect},
		"a tie":                          {clockTally{deviate: 1, agree: 1, complete: true}, false, blameSuspectLocally},
		"the others are too far away":    {clockTally{deviate: 1, sound: 3, complete: true}, false, blameNobody},
		"too few answer":                 {clockTally{deviate: 1, sound: 2, complete: true}, false, blameOurClock},
		"the same, about an old suspect": {clockTally{deviate: 1, sound: 2, complete: true}, true, blameNobody},
	} {
		require.Equal(t, row.want, row.answers.outcome(3, row.repeated), name)
	}
}
