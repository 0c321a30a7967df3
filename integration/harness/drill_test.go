package harness

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestEachBoundOfADrillFailsUnlessAStallExplainsIt(t *testing.T) {
	const s = time.Second
	w := &World{Site: &Site{Timing: Timing{TTL: 12 * s, Guard: 12 * s, Failover: 3 * s}}}
	w.contest = &Contest{w: w}
	d, lost := &Drill{MaxPause: s, w: w}, []error{errors.New("lost")}
	for name, row := range map[string]struct {
		check func(Cost, time.Duration) error
		cost  Cost
	}{
		"a slow recovery":    {d.checkRecovered, Cost{Recovered: 46 * s}},
		"a loss":             {d.checkMasked, Cost{Lost: lost}},
		"a pause":            {d.checkMasked, Cost{Pause: 2 * s}},
		"a newcomer's pause": {d.checkMasked, Cost{FirstPause: 4 * s}},
		"a late write":       {d.checkDeposed, Cost{FailoverTimes: &FailoverTimes{OldWrote: 4 * s}}},
		"a late vote":        {d.checkResumed, Cost{FailoverTimes: &FailoverTimes{Found: 2 * s, Voted: 20 * s}}},
		"a loss on one node": {d.checkResumed, Cost{FailoverTimes: &FailoverTimes{Found: 2 * s}, Lost: lost}},
	} {
		assert.Error(t, row.check(row.cost, 0), name)
		assert.NoError(t, row.check(row.cost, 3*s), name)
	}
}
