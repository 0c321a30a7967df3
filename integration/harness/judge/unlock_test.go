package judge

import (
	"testing"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func unlocked(why redlock.LossReason) redlocktest.Record {
	return redlocktest.Record{Kind: redlocktest.Released, Began: 100 * s, At: 100 * s, Client: "c0", Hold: "h",
		Text: (&redlock.LostError{Reason: why}).Error()}
}

func TestALossThatOnlyUnlockReportsNeedsACause(t *testing.T) {
	for name, row := range map[string]struct {
		before []redlocktest.Record
		why    redlock.LossReason
		enough bool
	}{
		"nothing":                    {nil, redlock.LossTaken, false},
		"the end of a lease":         {nil, redlock.LossLease, true},
		"one failover":               {fault("failover-killed", "", "n2", 98*s, 99*s), redlock.LossTaken, false},
		"a majority fails over":      {fault3("failover-majority", 98*s, 99*s), redlock.LossTaken, true},
		"a clock step expired a key": {fault("clock-step", "", "n2", 98*s, 99*s), redlock.LossTaken, true},
		"but it stops no renewal":    {fault("clock-step", "", "n2", 98*s, 99*s), redlock.LossSilence, false},
	} {
		err := evidence(2*s, append(row.before, unlocked(row.why))...).checkSteady()
		require.Equal(t, row.enough, err == nil, "%s: %v", name, err)
	}
	calm := evidence(s, unlocked(redlock.LossTaken))
	calm.Calm = true
	require.ErrorContains(t, calm.checkCalm(), "c0 lost")
}

func TestUnlockMustRepeatAKnownLoss(t *testing.T) {
	records := []redlocktest.Record{{Kind: redlocktest.Lost, Hold: "h"}, unlocked(redlock.LossTaken)}
	require.NoError(t, evidence(s, records...).checkUnlock())
	require.Len(t, lossesOf(records), 1)
	records[1].Text = ""
	require.ErrorContains(t, evidence(s, records...).checkUnlock(), "returned nil")
}

func TestReadersTogetherAreNoOverlap(t *testing.T) {
	var sum Summary
	r := []string{"r"}
	sum.overlaps([]*held{{resources: r, reads: true, until: 5 * s}, {resources: r, reads: true, from: s, until: 2 * s},
		{resources: r, from: 3 * s, until: 4 * s}, {resources: r, reads: true, from: 3 * s, until: 4 * s}})
	require.Equal(t, 2, sum.Overlaps, "the writer with the first reader, and the last reader with the writer")
}
