package judge

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

const s = time.Second

// evidence returns these records as those of a run on five nodes, with a guard of one TTL.
func evidence(ttl time.Duration, records ...redlocktest.Record) *Evidence {
	return &Evidence{Records: records, Notes: Notes{Nodes: 5, TTL: ttl, Recovery: ttl + 2*s, NodeTimeout: s, Slack: 20 * time.Millisecond,
		Effects: map[string]Effect{
			"freeze": TakesNode, "kill": TakesNode, "cut": TakesNode, "failover-killed": TakesNode, "failover-majority": TakesNode,
			"restart-aof": TakesNode | Revives, "clock-step": TakesNode | ForgetsUnseen, "freeze-majority": TakesNode | Silences,
			"freeze-client": Pauses, "delete": DeletesKeys,
		}}}
}

// fault returns the records of a fault that was healed.
func fault(text, client, node string, from, to time.Duration) []redlocktest.Record {
	r := redlocktest.Record{At: from, Kind: redlocktest.Fault, Deadline: from, Text: text, Client: client, Node: node}
	healed := r
	healed.Began, healed.At, healed.Kind = to, to, redlocktest.Healed
	return []redlocktest.Record{r, healed}
}

func TestALossNeedsACauseThatIsEnough(t *testing.T) {
	const recovery = 3500 * time.Millisecond // the guard, plus the time to notice that it is over
	const quarter = 375 * time.Millisecond   // of the TTL
	stillAt := func(at, d time.Duration) []redlocktest.Record {
		return []redlocktest.Record{{Kind: redlocktest.Frozen, Client: "c0", Began: at, At: at + d}}
	}
	still := func(d time.Duration) []redlocktest.Record { return stillAt(99*s, d) }
	for name, row := range map[string]struct {
		before []redlocktest.Record
		enough bool
	}{
		"nothing":     {nil, false},
		"two nodes":   {slices.Concat(fault("freeze", "", "n0", 98*s, 99*s), fault("kill", "", "n1", 98*s, 99*s)), false},
		"three nodes": {slices.Concat(fault("freeze", "", "n0", 98*s, 99*s), fault("kill", "", "n1", 98*s, 99*s), fault("cut", "c0", "n2", 98*s, 99*s)), true},
		"three nodes, one of them for somebody else": {
			slices.Concat(fault("freeze", "", "n0", 98*s, 99*s), fault("kill", "", "n1", 98*s, 99*s), fault("cut", "c1", "n2", 98*s, 99*s)), false},
		"three nodes, one after the other": {
			slices.Concat(fault("freeze", "", "n0", 94*s, 94*s), fault("kill", "", "n1", 98*s, 99*s), fault("cut", "c0", "n2", 98*s, 99*s)), false},
		"three nodes, one of which has not recovered": {
			slices.Concat(fault("freeze", "", "n0", 94*s, 95*s), fault("kill", "", "n1", 98*s, 99*s), fault("cut", "c0", "n2", 98*s, 99*s)), true},
		"three nodes, long ago":               {fault3("freeze", 80*s, 81*s), false},
		"three nodes, recovered just before":  {fault3("freeze", 90*s, 100*s-recovery-1400*time.Millisecond), true},
		"what costs no vote, on three nodes":  {fault3("script-flush", 98*s, 99*s), false},
		"its keys were deleted":               {fault("delete", "", "n0", 99*s, 99*s), true},
		"the process was frozen":              {fault("freeze-client", "c0", "", 98*s, 99*s), true},
		"another process was frozen":          {fault("freeze-client", "c1", "", 98*s, 99*s), false},
		"the process found itself frozen":     {[]redlocktest.Record{{Kind: redlocktest.Frozen, Client: "c0", Began: 98 * s, At: 99 * s}}, true},
		"the network's process stood still":   {[]redlocktest.Record{{Kind: redlocktest.Frozen, Client: Harness, Began: 98 * s, At: 99 * s}}, true},
		"its timers were late":                {[]redlocktest.Record{{Kind: redlocktest.Delayed, Client: "c0", Began: 98 * s, At: 99 * s, Late: quarter}}, true},
		"its timers were a little late":       {[]redlocktest.Record{{Kind: redlocktest.Delayed, Client: "c0", Began: 98 * s, At: 99 * s, Late: quarter - 1}}, false},
		"it stood still for a moment":         {still(quarter - 1), false},
		"it stood still for a quarter":        {still(quarter), true},
		"it stood still in pieces":            {slices.Concat(still(quarter/2), stillAt(99*s+500*time.Millisecond, quarter/2-1)), false},
		"it stood still in enough pieces":     {slices.Concat(still(quarter/2), stillAt(99*s+500*time.Millisecond, quarter/2), stillAt(99*s+800*time.Millisecond, 1)), true},
		"one stall that both saw":             {slices.Concat(still(quarter/2), still(quarter/2), fault("freeze-client", "c0", "", 99*s, 99*s+quarter/2)), false},
		"a fault that was not healed":         {fault3("freeze", 90*s, 1000*s)[:3], true},
		"the process was frozen too long ago": {fault("freeze-client", "c0", "", 90*s, 98*s), false},
	} {
		loss := redlocktest.Record{At: 100 * s, Kind: redlocktest.Lost, Client: "c0", Text: "no quorum"}
		err := evidence(1500*time.Millisecond, append(row.before, loss)...).checkSteady()
		require.Equal(t, row.enough, err == nil, "%s: %v", name, err)
	}
}

// fault3 returns the records of a fault on three nodes. The beginnings come first.
func fault3(text string, from, to time.Duration) []redlocktest.Record {
	var begins, ends []redlocktest.Record
	for i := range 3 {
		f := fault(text, "", NodeName(i), from, to)
		begins, ends = append(begins, f[0]), append(ends, f[1])
	}
	return append(begins, ends...)
}

func TestAnEndThatWasAgreedUponNeedsNoCause(t *testing.T) {
	for _, text := range []string{redlocktest.LeaseEnded, redlocktest.MaxHoldReached} {
		require.NoError(t, evidence(s, redlocktest.Record{At: s, Kind: redlocktest.Lost, Text: text}).checkSteady())
	}
}

func TestAProcessThatWasKilledMayHaveWrittenWithoutSayingSo(t *testing.T) {
	records := []redlocktest.Record{
		{At: 1, Kind: redlocktest.Acquired, Client: "c0", Hold: "a", Fence: 7, Resources: []string{"r1", "r2"}},
		{At: 2, Kind: redlocktest.Acquired, Client: "c0", Hold: "b", Fence: 8, Resources: []string{"r3"}},
		{At: 3, Kind: redlocktest.Releasing, Client: "c0", Hold: "b"},
		{At: 4, Kind: redlocktest.Acquired, Client: "c1", Hold: "c", Fence: 9, Resources: []string{"r4"}},
		{At: 5, Kind: redlocktest.ClientEnded, Client: "c0", Text: "killed"},
	}
	unknown := unknownWrites(records)
	require.Len(t, unknown, 2)
	for i, resource := range []string{"r1", "r2"} {
		require.Equal(t, redlocktest.Record{
			At: 5, Kind: redlocktest.WriteUnknown, Client: "c0", Hold: "a", Fence: 7, Resources: []string{resource}, Text: "killed",
		}, unknown[i])
	}
}

func TestAStallOfTheHarnessCountsForTheClientsThatLivedInIt(t *testing.T) {
	stall := redlocktest.Record{Kind: redlocktest.Frozen, Client: Harness, Began: 3 * s, At: 4 * s}
	records := []redlocktest.Record{{Client: "gone", At: s}, {Client: "guest", At: s}, {Client: "apart", At: s}, stall,
		{Client: "guest", At: 5 * s}, {Client: "apart", At: 5 * s}, {Client: "later", At: 5 * s}}
	stall.Client = "guest"
	require.Equal(t, []redlocktest.Record{stall}, sharedStalls(records, []string{"guest", "gone", "later", "guest"}))
}

func TestAStallCountsAsFarAsItOverlaps(t *testing.T) {
	e := evidence(s, redlocktest.Record{Kind: redlocktest.Frozen, Client: Harness, Began: s, At: 4 * s},
		redlocktest.Record{Kind: redlocktest.Frozen, Client: "c0", Began: 4 * s, At: 5 * s},
		redlocktest.Record{Kind: redlocktest.Delayed, Client: Harness, Began: 4 * s, At: 5 * s, Late: 7})
	require.Equal(t, s+2*7, e.Stalled(3*s, 6*s))
	require.Zero(t, e.Stalled(5*s, 6*s))
}

func TestTheSummaryCounts(t *testing.T) {
	hold := func(client, hold string, from, deadline, end time.Duration, fence uint64) []redlocktest.Record {
		r := redlocktest.Record{Client: client, Hold: hold, Fence: fence, Resources: []string{"r"}}
		a, e := r, r
		a.Kind, a.At, a.Began, a.Deadline = redlocktest.Acquired, from, from-1, deadline
		e.Kind, e.At = redlocktest.Releasing, end
		return []redlocktest.Record{a, e}
	}
	var all Summary
	all.overlaps(holdsOf(append(hold("c0", "a", 1*s, 9*s, 5*s, 1), hold("c1", "b", 4*s, 9*s, 6*s, 2)...)))
	require.Equal(t, 1, all.Overlaps)
	require.Equal(t, s, all.OverlapTime)

	var one Summary
	one.overlaps(holdsOf(append(hold("c0", "a", 1*s, 3*s, 5*s, 1), hold("c1", "b", 4*s, 9*s, 6*s, 2)...)))
	require.Zero(t, one.Overlaps, "the first ended at its deadline")

	var late Summary
	late.lateness([]redlocktest.Record{
		{At: 5 * s, Kind: redlocktest.Lost, Client: "c0", Deadline: 4 * s},
		{At: 9 * s, Kind: redlocktest.Lost, Client: "c1", Deadline: 9*s - 1},
		{Began: 3 * s, At: 6 * s, Kind: redlocktest.Frozen, Client: "c0"},
		{At: 9 * s, Kind: redlocktest.Lost, Client: "c1", Deadline: 10 * s, Text: redlocktest.LeaseEnded},
	})
	require.Equal(t, Summary{Losses: 2, Agreed: 1, ToldEarly: 1, ToldLate: 2, MedianLate: 1, P99Late: 1, MaxLate: 1, MaxLateAny: s}, late)
}

func TestAKeyThatStaysIsFoundUnlessSomethingKeptItThere(t *testing.T) {
	const limit = time.Second + UndoAfter + keysSlack
	const stays, unseen = "was still on", "was ever seen"
	held := []redlocktest.Record{
		{At: 10 * s, Kind: redlocktest.Acquired, Client: "c0", Hold: "a c0"},
		{At: 12 * s, Kind: redlocktest.Released, Client: "c0", Hold: "a c0"},
	}
	last := SeenKey{12*s + limit + 1, "n1", "lock:r", "a c0"}
	for name, row := range map[string]struct {
		records []redlocktest.Record
		seen    []SeenKey
		want    string
	}{
		"given back long ago":        {held, []SeenKey{last}, stays},
		"given back just before":     {held, []SeenKey{{12*s + limit - 1, "n1", "lock:r", "a c0"}}, ""},
		"still held":                 {held[:1], []SeenKey{last}, ""},
		"nobody's":                   {held, []SeenKey{{10 * s, "n1", "lock:r", "b c0"}, {10*s + limit, "n1", "lock:r", "b c0"}}, stays},
		"an unrecorded client's":     {held, []SeenKey{{10 * s, "n1", "lock:r", "b host:7"}, {10*s + limit, "n1", "lock:r", "b host:7"}}, unseen},
		"a value that was not read":  {append(fault("freeze", "", "n2", s, s), held...), []SeenKey{{10 * s, "n1", "lock:r", ""}, {10*s + limit, "n1", "lock:r", ""}}, unseen},
		"nobody's, seen once":        {held, []SeenKey{{10 * s, "n1", "lock:r", "b c0"}}, ""},
		"nobody's, on two nodes":     {held, []SeenKey{{10 * s, "n1", "lock:r", "b c0"}, {10*s + limit, "n2", "lock:r", "b c0"}}, ""},
		"the node was frozen":        {append(fault("freeze", "", "n1", 13*s, 14*s), held...), []SeenKey{last}, ""},
		"another node was frozen":    {append(fault("freeze", "", "n2", 13*s, 14*s), held...), []SeenKey{last}, stays},
		"it came back":               {append(fault("restart-aof", "", "n1", 2*s, 2*s), held...), []SeenKey{last}, ""},
		"its Close has warned of it": {append([]redlocktest.Record{{At: 8 * s, Kind: redlocktest.NodeEvent, Client: "c0", Text: ClosedUnconfirmed}}, held...), []SeenKey{last}, ""},
		"its client was killed":      {append([]redlocktest.Record{{At: 8 * s, Kind: redlocktest.ClientEnded, Client: "c0", Text: "killed"}}, held...), []SeenKey{last}, ""},
	} {
		e := evidence(10*s, row.records...)
		e.Dir = t.TempDir()
		var text []byte
		for _, k := range row.seen {
			line, err := json.Marshal(k)
			require.NoError(t, err)
			text = append(append(text, line...), '\n')
		}
		require.NoError(t, os.WriteFile(filepath.Join(e.Dir, KeysFile), text, 0o644))
		if row.want != "" {
			require.ErrorContains(t, e.checkTidy(), row.want, name)
			continue
		}
		require.NoError(t, e.checkTidy(), name)
		if len(row.records) <= len(held) { // what a fault excuses depends on the TTL
			e.TTL = limit
			require.ErrorIs(t, e.checkTidy(), expireTooSoon, name)
		}
	}
}
