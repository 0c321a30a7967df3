package judge

import (
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestMajoritiesThatCostNobodyALockAreSuspicious(t *testing.T) {
	held := func(until time.Duration) []redlocktest.Record {
		return []redlocktest.Record{
			{At: 1 * s, Kind: redlocktest.Acquired, Client: "c0", Hold: "a", Resources: []string{"r"}, Deadline: 100 * s},
			{At: until, Kind: redlocktest.Releasing, Client: "c0", Hold: "a"},
		}
	}
	for name, row := range map[string]struct {
		from, to time.Duration
		losses   int
		bad      bool
	}{
		"through the TTL":        {2 * s, 6 * s, 0, true},
		"and losses were told":   {2 * s, 6 * s, 1, false},
		"begun before the hold":  {s / 2, 9 * s, 0, false},
		"given back before then": {6 * s, 9 * s, 0, false},
	} {
		e := evidence(2*s, append(fault3("freeze-majority", row.from, row.to), held(7*s)...)...)
		e.sum.Losses = row.losses
		err := e.checkTold()
		require.Equal(t, row.bad, err != nil, "%s: %v", name, err)
	}
	brief := evidence(2*s, append(fault3("freeze-majority", 2*s, 3*s), held(7*s)...)...)
	require.ErrorAs(t, brief.checkTold(), new(NotLookedAt), "shorter than the TTL")
}

func TestACounterIsCheckedFromItsFirstValueToItsLast(t *testing.T) {
	wrote := func(value int64) redlocktest.Record {
		return redlocktest.Record{At: time.Duration(value) * s, Kind: redlocktest.Wrote, Resources: []string{"r"}, Fence: uint64(value), Value: value}
	}
	unknown := redlocktest.Record{At: s, Kind: redlocktest.WriteUnknown, Resources: []string{"r"}, Fence: 1}
	for name, row := range map[string]struct {
		records []redlocktest.Record
		final   int64
		good    bool
	}{
		"all is there":                   {[]redlocktest.Record{wrote(1), wrote(2)}, 2, true},
		"the first is missing":           {[]redlocktest.Record{wrote(2), wrote(3)}, 3, false},
		"the first is of unknown end":    {[]redlocktest.Record{unknown, wrote(2), wrote(3)}, 3, true},
		"the last is gone":               {[]redlocktest.Record{wrote(1), wrote(2)}, 1, false},
		"somebody wrote without a trace": {[]redlocktest.Record{wrote(1), wrote(2)}, 3, false},
	} {
		h := redlocktest.NewHistory()
		for _, rec := range row.records {
			h.Add(rec)
		}
		err := (&Evidence{Notes: Notes{Finals: map[string]int64{"r": row.final}}, History: h, Records: row.records}).checkStore()
		require.Equal(t, row.good, err == nil, "%s: %v", name, err)
	}
}
