package sim

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The kept seeds break no promise. Each schedule has its own part in what is checked, so all must have had something to do.
func TestKeptSeedsBreakNoPromise(t *testing.T) {
	text, err := os.ReadFile("testdata/seeds.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		word, why, _ := strings.Cut(line, " ")
		seed, err := strconv.ParseUint(word, 10, 64)
		if err != nil {
			continue // a comment
		}
		t.Run(word+" "+strings.TrimSpace(why), func(t *testing.T) {
			stats, found := playAll(t, settings{first: seed, count: 1}, func(*Stats, []Violation) {})
			require.Empty(t, found)
			require.Positive(t, stats.Acquired)
		})
	}
}

// twoPlays is how many seeds it takes to play every scenario twice.
var twoPlays = 17 * uint64(len(scenarios))

func TestEveryScenarioBreaksNoPromise(t *testing.T) {
	stats, found := playAll(t, settings{first: 1, count: twoPlays, class: directed}, func(*Stats, []Violation) {})
	require.Empty(t, found)
	for _, s := range scenarios {
		require.Positive(t, stats.Classes[s.name], "%v was not played", s)
	}
}

// Each of these scenarios has variants for several safety rules. integration/mutants removes the rules one by one.
func TestVariantsBreakNoPromise(t *testing.T) {
	for _, name := range []class{"wrong-wall-clock", "clocks-corrected", "bad-stamp", "moving-name", "stale-confirmation", "step-in-wait",
		"long-lease-ends-early", "min-hold"} {
		t.Run(string(name), func(t *testing.T) {
			stats, found := playAll(t, settings{first: 1, count: 8 * twoPlays, class: name}, func(*Stats, []Violation) {})
			require.Empty(t, found)
			require.Positive(t, stats.Acquired)
		})
	}
}

// These schedules on a cluster have the faults that its rules are for. integration/mutants removes the rules one by one.
func TestClusterSchedulesBreakNoPromise(t *testing.T) {
	for name, seed := range map[string]uint64{"partial takeover": 14, "master cut off": 15, "abandoned migration": 18} {
		t.Run(name, func(t *testing.T) {
			stats, found := playAll(t, settings{first: clusterSeeds + seed, count: 1}, func(*Stats, []Violation) {})
			require.Empty(t, found)
			require.Positive(t, stats.Acquired)
		})
	}
}
