package harness

import (
	"slices"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/stretchr/testify/require"
)

// recovery is that of the imagined world.
const recovery = 3500 * time.Millisecond

// imagined returns a world like that of the soak, in which nothing runs.
func imagined(seed uint64) *World {
	withAOF, withSnapshot := hardware{disk: aof, clock: true}, hardware{disk: snapshot, clock: true}
	nodes := []Node{single{nil, withAOF}, single{nil, withAOF}, &Group{hardware: withAOF}, &Group{hardware: withSnapshot}, &Group{hardware: withSnapshot}}
	site := &Site{Timing: Timing{Guard: 1500 * time.Millisecond}, Nodes: nodes, Faults: ServerFaults}
	return &World{Site: site, Seed: seed, links: make([]network, 4), Processes: make([]*Process, 4)}
}

// mustPlan returns the plan of an hour.
func mustPlan(t *testing.T, seed uint64) []Step {
	t.Helper()
	plan, err := Random{Duration: time.Hour, Pace: 2 * time.Second}.Plan(imagined(seed))
	require.NoError(t, err)
	return plan
}

func TestAPlanTakesAMinorityAwayUnlessItSaysSo(t *testing.T) {
	for seed := range uint64(5) {
		plan := mustPlan(t, seed)
		for i, s := range plan {
			if s.Effect.Has(judge.TakesMajority) {
				continue
			}
			for c := range 4 {
				away := map[int]bool{}
				for _, o := range plan[max(0, i-200) : i+1] {
					for node := range 5 {
						if !o.Effect.Has(judge.TakesMajority) && o.At+o.For+recovery >= s.At && o.takes(c, node) {
							away[node] = true
						}
					}
				}
				require.LessOrEqual(t, len(away), 2, "%v: client %d", s, c)
			}
		}
	}
}

func TestAClockIsChangedWhileAllOtherNodesAreWell(t *testing.T) {
	for seed := range uint64(5) {
		plan := mustPlan(t, seed)
		seen := 0
		for _, s := range plan {
			if !s.Effect.Has(judge.ForgetsUnseen) {
				continue
			}
			seen++
			for _, o := range plan {
				if o.ID == s.ID || o.At > s.At+s.For+recovery || o.At+o.For+recovery < s.At {
					continue
				}
				for node := range 5 {
					require.False(t, o.takes(0, node) && node != s.Nodes[0], "%v during %v", o, s)
				}
			}
		}
		require.Greater(t, seen, 20)
	}
}

func TestAnHourHasAThousandFaultsOfEveryKind(t *testing.T) {
	plan := mustPlan(t, 1)
	require.Greater(t, len(plan), 1000)
	kinds := map[string]int{}
	for _, s := range plan {
		kinds[s.Name]++
		require.Less(t, s.At+s.For, time.Hour)
	}
	for _, k := range slices.Concat(ServerFaults, LinkFaults, ProcessFaults) {
		if k.Name != "disconnect" { // only containers have it
			require.Greater(t, kinds[k.Name], 20, k.Name)
		}
	}
}

func TestASeedIsAPlan(t *testing.T) {
	require.Equal(t, mustPlan(t, 7), mustPlan(t, 7))
	require.NotEqual(t, mustPlan(t, 7), mustPlan(t, 8))
}

func TestNoTwoFaultsAreDoneToOneThingAtATime(t *testing.T) {
	plan := mustPlan(t, 3)
	for i, s := range plan {
		for _, o := range plan[:i] {
			if o.At+o.For >= s.At {
				require.False(t, o.touches(s), "%v and %v", o, s)
			}
		}
	}
}

func TestAFaultThatIsUnknownOrCannotBeHadIsRefused(t *testing.T) {
	bare := &World{Site: &Site{Nodes: slices.Repeat([]Node{single{}}, 5), Faults: ServerFaults}}
	for _, name := range []string{"meteorite", "clock-step", "clock-rate", "disconnect", "restart-aof", "old-snapshot", "cut", "freeze-client", "failover-killed"} {
		_, err := Random{Only: []string{"freeze", name}}.Plan(bare)
		require.ErrorContains(t, err, name)
	}
}

func TestTheOnlyNodeHasFaultsToo(t *testing.T) {
	alone := &World{Site: &Site{Nodes: []Node{single{}}, Faults: ServerFaults}}
	plan, err := Random{Duration: time.Minute, Pace: time.Second, Only: []string{"freeze"}}.Plan(alone)
	require.NoError(t, err)
	require.Greater(t, len(plan), 10)
}

// FLUSHALL on all servers together with SCRIPT FLUSH on all looks like a first use.
func TestNoPlanMakesAllServersLookUnused(t *testing.T) {
	flushed := 0
	for seed := range uint64(5) {
		only := []string{"flushall", "flush-majority", "script-flush", "restart-majority-empty"}
		plan, err := Random{Duration: 10 * time.Minute, Pace: 300 * time.Millisecond, Only: only}.Plan(imagined(seed))
		require.NoError(t, err)
		for i, s := range plan {
			data, scripts := map[int]bool{}, map[int]bool{}
			for _, o := range plan[:i+1] {
				if o.At+10*time.Second < s.At {
					continue
				}
				for _, n := range o.Nodes {
					switch o.Name {
					case "flushall", "flush-majority":
						data[n] = true
					case "script-flush":
						scripts[n] = true
					}
				}
			}
			require.False(t, len(data) == 5 && len(scripts) == 5, "seed %d: %v", seed, s)
			if len(data) == 5 {
				flushed++
			}
		}
	}
	require.Positive(t, flushed, "all may be flushed: it is what the promise covers")
}
