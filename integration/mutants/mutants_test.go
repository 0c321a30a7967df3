package mutants

import (
	"os"
	"regexp"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

const checkout = "../.."

var (
	quick = slices.Concat(delayMutants, libraryMutants, stampMutants, scriptMutants, bulkMutants, clusterMutants, fencesqlMutants, releaseMutants, witnessMutants,
		sentinelMutants, clientMutants, censusMutants, mistakeMutants, bestEffortMutants, rosterMutants, permitMutants)
	all = slices.Concat(quick, initMutants, simulatedDelayMutants,
		simulatorMutants, simulatedClusterMutants, commandMutants, databaseMutants, simulatedReleaseMutants,
		simulatedWitnessMutants, simulatedSentinelMutants, simulatedCensusMutants, simulatedMistakeMutants,
		simulatedBestEffortMutants, simulatedRosterMutants,
		simulatedPermitMutants, simulatedFollowerMutants)
)

func one(file, old, new string) []edit { return []edit{{file, old, new}} }

// MUTANT is a regular expression for the names of the mutants to run. If BASE names a commit, only
// those run that the changes since then affect.
func TestEveryMutantIsKilled(t *testing.T) {
	if os.Getenv("MUTANT") == "" {
		t.Skip("run by make mutants")
	}
	only, err := regexp.Compile(os.Getenv("MUTANT"))
	require.NoError(t, err)
	chosen := slices.DeleteFunc(candidates(), func(m mutant) bool { return !only.MatchString(m.name) })
	require.NotEmpty(t, chosen, "no mutant's name matches MUTANT=%s", only)
	if base := os.Getenv("BASE"); base != "" {
		changed, err := changesSince(checkout, base)
		require.NoError(t, err)
		chosen = slices.DeleteFunc(chosen, func(m mutant) bool { return !changed.affect(m) })
		if len(chosen) == 0 {
			t.Skipf("The %d files that have changed since %s affect no mutant. To compare with an earlier commit, set BASE.", len(changed), base)
		}
	}

	// Whichever are chosen, all are built: then Go's build cache serves the next choice, too.
	valid := slices.DeleteFunc(slices.Clone(all), func(m mutant) bool { return m.validate(checkout) != nil })
	r, err := newRunner(checkout, t.TempDir(), valid)
	require.NoError(t, err)
	t.Cleanup(func() {
		if !t.Failed() {
			t.Logf("RESULT: All %d mutants are killed.", len(chosen))
		}
	})
	for _, m := range chosen {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, m.validate(checkout))
			if err := r.kill(m); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// candidates returns the mutants that can run here. -short leaves out those of the simulator, the
// command and the databases.
func candidates() []mutant {
	if testing.Short() || runtime.GOOS != "linux" {
		return slices.Clone(quick)
	}
	return slices.Clone(all)
}

func TestEveryMutantFitsTheCode(t *testing.T) {
	seen := map[string]bool{}
	for _, m := range all {
		require.False(t, seen[m.name], "two mutants are named %q", m.name)
		seen[m.name] = true
		if err := m.validate(checkout); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	}
}
