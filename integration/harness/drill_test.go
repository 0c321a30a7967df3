package harness

import (
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
		"a pause":            {d.checkBrief, Cost{Pause: 2 * s}},
		"a newcomer's pause": {d.checkBrief, Cost{FirstPause: 4 * s}},
		"a late write":       {d.checkDeposed, Cost{FailoverTimes: &FailoverTimes{OldWrote: 4 * s}}},
		"a late vote":        {d.checkResumed, Cost{FailoverTimes: &FailoverTimes{Found: 2 * s, Voted: 22 * s}}},
		"a loss on one node": {d.checkResumed, Cost{FailoverTimes: &FailoverTimes{Found: 3 * s}, Lost: lost}},
	} {
		assert.Error(t, row.check(row.cost, 0), name)
		assert.NoError(t, row.check(row.cost, 3*s), name)
	}
}

// The runner tries a test again whose checks were only late.
func TestOnlyAPauseCountsAsLate(t *testing.T) {
	const s = time.Second
	failed, late := map[string]bool{}, map[string]bool{}
	for _, nodes := range []int{1, 3} {
		w := &World{Site: &Site{Timing: Timing{TTL: 12 * s}, Nodes: make([]Node, nodes)}}
		w.contest = &Contest{w: w}
		cost := Cost{Step: Step{Fault: &Fault{Scope: OnNode}}, Pause: 2 * s, Lost: []error{errors.New("lost")}, Recovered: time.Hour,
			FailoverTimes: &FailoverTimes{OldWrote: s, Voted: time.Hour}}
		d := &Drill{MaxPause: s, w: w, Costs: []Cost{cost}}
		summary, err := (&judge.Evidence{Dir: t.TempDir(), History: redlocktest.NewHistory()}).Judge(d.Checks()[len(judge.Complete()):])
		require.NoError(t, err)
		for _, v := range summary.Checks {
			failed[v.Name], late[v.Name] = failed[v.Name] || v.Broken != "", late[v.Name] || v.IsLate()
		}
	}
	assert.Equal(t, map[string]bool{"recovered": true, "masked": true, "brief": true, "deposed": true, "resumed": true}, failed)
	assert.Equal(t, map[string]bool{"recovered": false, "masked": false, "brief": true, "deposed": false, "resumed": false}, late)
}
