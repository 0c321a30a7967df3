package judge

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestHarmlessEventsMayCostOnlyTheCallsThatMeetAnOutage(t *testing.T) {
	waits := func(node string, at time.Duration) records {
		return records{{Kind: redlocktest.NodeEvent, Client: "c0", Node: node, Text: NodeWaits + "it restarted", At: at}}
	}
	slow := func(nodes ...string) (all records) {
		for _, node := range nodes {
			all = append(all, redlocktest.Record{Kind: redlocktest.NodeEvent, Client: Harness, Node: node, Text: NodeSlow, Began: 49 * s, At: 51 * s})
		}
		return all
	}
	fails := failure("c0", probe, 50*s)
	for name, row := range map[string]struct {
		records records
		broken  []string
	}{
		"nothing":                        {nil, nil},
		"a failure without a fault":      {fails, []string{"calls"}},
		"a failure beside a stalled one": {sorted(fails, fault("freeze", "", "n0", 49*s, 51*s)), []string{"calls"}},
		"a failure in an outage":         {sorted(fails, fault3("freeze", 49*s, 51*s)), nil},
		"a failure at its very end":      {sorted(fails, fault3("freeze", 48*s, 50*s-10*ms)), nil},
		"a failure after it":             {sorted(fails, fault3("freeze", 47*s, 48*s)), []string{"calls"}},
		"a failure in a backup":          {sorted(fails, fault3("backup", 49*s, 51*s)), []string{"calls"}},
		"a slow majority":                {sorted(fails, slow("n0", "n1", "n2")), nil},
		"a slow minority":                {sorted(fails, slow("n0", "n1")), []string{"calls"}},
		"the process stood still":        {sorted(fails, records{{Kind: redlocktest.Frozen, Client: Harness, Began: 49 * s, At: 51 * s}}), nil},
		"a wait after a stall":           {sorted(fault("freeze", "", "n0", 48*s, 49*s), waits("n0", 50*s)), []string{"votes"}},
		"a wait after a failover":        {sorted(fault("promotion", "", "n0", 48*s, 49*s), waits("n0", 50*s)), nil},
		"a wait of another node":         {sorted(fault("promotion", "", "n0", 48*s, 49*s), waits("n1", 50*s)), []string{"votes"}},
		"a loss in a stall":              {sorted(fault3("freeze", 49*s, 51*s), records{{Kind: redlocktest.Lost, Client: "c0", At: 50 * s}}), []string{"held"}},
		"a false refusal":                {refusal("c0", probe, 50*s), []string{"refusals"}},
	} {
		e := evidence(30*s, sorted(hold("c0", "r", s, 2*s), row.records)...)
		e.Effects["promotion"], e.Ended, e.sum.Acquired = TakesNode|FailsOver, 100*s, 1
		var broken []string
		for _, c := range Ordinary()[len(All()):] {
			if c.Test(e) != nil {
				broken = append(broken, c.Name)
			}
		}
		require.Equal(t, row.broken, broken, name)
		cost := e.Cost()
		require.Equal(t, len(broken), cost.Needless+cost.FalseRefusals+cost.Lost+cost.Waited, name)
	}
}

func TestAStallOfTwoSecondsMayFailOnlyTheCallsWhoseContextEndsInIt(t *testing.T) {
	const (
		noQuorum = `redlock: acquire "r": no quorum: node n0: context deadline exceeded`
		deadline = `redlock: acquire "r": context deadline exceeded: no quorum`
	)
	stall := fault3("stall", 50*s, 52*s)
	besideDead := sorted(fault("kill", "", "n0", s, 99*s), fault("kill", "", "n1", s, 99*s),
		fault("stall", "", "n2", 50*s, 52*s))
	delayed := func(d time.Duration) records {
		return records{{Kind: redlocktest.Delayed, Client: Harness, Began: 50 * s, At: 51 * s, Late: d}}
	}
	for name, row := range map[string]struct {
		faults   records
		text     string
		after    time.Duration
		needless int
	}{
		"it gives up in the stall":     {stall, noQuorum, s, 1},
		"beside a dead minority":       {besideDead, noQuorum, s, 1},
		"its ctx ends in the stall":    {stall, deadline, s, 0},
		"its ctx outlasts the stall":   {stall, deadline, 3 * s, 1},
		"the stall is longer":          {fault3("stall", 50*s, 53*s), noQuorum, 3 * s, 0},
		"its process is a little late": {sorted(stall, delayed(100*ms)), noQuorum, s, 1},
		"its process is very late":     {sorted(stall, delayed(s)), noQuorum, s, 0},
	} {
		call := failure("c0", probe, 50*s)
		call[0].Text, call[0].At = row.text, 50*s+row.after
		e := evidence(30*s, sorted(row.faults, call)...)
		e.NodeTimeout, e.NeededTimeout = 250*ms, 3*s
		e.Effects["stall"], e.Ended = TakesNode|AnswersLate, 100*s
		require.Equal(t, row.needless, e.Cost().Needless, name)
	}
}

func TestSplitGivesEachLibraryItsOwnCallsAndAllFaults(t *testing.T) {
	faults, own, foreign := fault("freeze", "", "n0", s, 2*s), failure("c0", "r", 3*s), failure("other-c0", "r", 4*s)
	ours, theirs := evidence(30*s, sorted(faults, own, foreign)...).Split("other-")
	require.Equal(t, slices.Concat(faults, own), ours.Records)
	require.Equal(t, slices.Concat(faults, foreign), theirs.Records)
}
