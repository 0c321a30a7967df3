package sim

import (
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// variants says how often a scenario is played, where twice is too few. integration/mutants removes
// the safety rules that these are for, and the seeds draw which rule a play needs.
var variants = map[class]int{
	"forgotten-job":    6,
	"wrong-wall-clock": 48, "clocks-corrected": 16, "bad-stamp": 16, "moving-name": 16, "stale-confirmation": 16, "step-in-wait": 16,
	"long-lease-ends-early": 16, "min-hold": 20, "resized-lease": 48, "late-replicas": 8,
	"replayed-nonce": 12, "abandoned-migration": 4, "master-cut-off": 4, "partial-takeover": 4, "long-work": 4, "short-wait": 4,
	"forgotten-option": 8, "write-at-hang-up": 12, "write-times-out": 8, "write-at-close": 8, "write-at-max-hold": 8, "write-in-outage": 12,
	"close-under-lock": 8, "short-failures": 4, "late-calls": 4,
	"late-pass": 4, "troubled-pass": 16, "ends-before-pass": 16, "lost-predecessor": 8, "fault-at-gate": 6, "restart-at-gate": 6, "frozen-at-gate": 4,
}

func TestEveryScenarioBreaksNoPromise(t *testing.T) {
	for _, s := range slices.Concat(scenarios, tickScenarios, busyScenarios, followerScenarios, clusterScenarios) {
		t.Run(string(s.name), func(t *testing.T) { requireNoViolation(t, s, max(2, variants[s.name])) })
	}
}

// requireNoViolation plays the first seeds of a scenario.
func requireNoViolation(t *testing.T, s *scenario, plays int) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as in a worker
	seed := uint64(1)
	if slices.Contains(clusterScenarios, s) {
		seed = clusterSeeds
	}
	for ; plays > 0; seed++ {
		if newPlan(seed).Scenario == s {
			o := play(t, seed, nil)
			require.Empty(t, o.Found)
			require.Positive(t, o.Stats.Acquired)
			if slices.Contains(followerScenarios, s) {
				require.Positive(t, o.Stats.Followers, "seed %d has no follower", seed)
			}
			plays--
		}
	}
}
