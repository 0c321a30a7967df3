package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOnlyMarkedFailuresAreTriedAgain(t *testing.T) {
	bin := t.TempDir()
	built, err := exec.Command("go", "test", "-c", "-o", bin+"/", "./testdata/cases").CombinedOutput()
	require.NoError(t, err, "%s", built)

	for pattern, want := range map[string]struct {
		green   bool
		retried int
		says    string
	}{
		"Passes|TestSkips":      {true, 0, "1 passed, 1 skipped, 0 failed"},
		"Passes|LateOnce":       {true, 1, "2 passed, 0 skipped, 0 failed"},
		"Subtests/late":         {true, 1, "timing: too slow"},
		"LateAlways":            {false, 1, "0 passed, 0 skipped, 1 failed"},
		"LateThenSkips":         {false, 1, "did not pass"},
		"TestUnmarked":          {false, 0, "two holders of a"},
		"TestUnmarked|LateOnce": {false, 0, "two holders of a"},
		"Subtests":              {false, 0, "two holders of a"},
		"LateAndCleanupFails":   {false, 0, "two holders of a"},
		"LateAndUnmarked":       {false, 0, "--- FAIL"},
		"LateAndPanics":         {false, 0, "panic: boom"},
		"LateAndHangs":          {false, 0, "test timed out"},
		"LateAndCrashes":        {false, 0, "exit status 3"},
		"LateAndQuits":          {false, 0, "never ended"},
		"LateAndChildRaces":     {false, 0, "DATA RACE"},
		"Renamed":               {false, 0, "selects no test"},
		"Subtests/renamed":      {false, 0, "selects no test"},
	} {
		t.Run(pattern, func(t *testing.T) {
			stages, err := readPlan(strings.NewReader("stage 2\nany testdata/cases " + pattern))
			require.NoError(t, err)
			var out strings.Builder
			r := runner{bin: bin, timeout: time.Minute, out: &out}
			if pattern == "LateAndHangs" {
				r.timeout = 200 * time.Millisecond
			}
			require.Equal(t, want.green, r.run(stages) == nil, out.String())
			require.Len(t, r.outcomes, 1+want.retried)
			require.Contains(t, out.String(), fmt.Sprintf("; %d tried again", want.retried))
			require.Contains(t, out.String(), want.says)
			if pattern == "Passes|LateOnce" {
				require.NotContains(t, out.String(), "all is well")
				require.Contains(t, string(r.results()), "PASS\tTestLateOnce\t")
				require.NotContains(t, string(r.results()), "too slow")
			}
		})
	}
}

func TestAMissingBinaryIsAFailure(t *testing.T) {
	r := runner{bin: t.TempDir(), timeout: time.Minute, out: t.Output()}
	require.Error(t, r.run([]stage{{1, []selection{{anyProvider, ".", "."}}}}))
}

func TestAnEmptyOrMalformedPlanIsRefused(t *testing.T) {
	for _, plan := range []string{"", "stage 2", "any . .\nany .", "stage 0\nany . .", "2\nany . ."} {
		_, err := readPlan(strings.NewReader(plan))
		require.Error(t, err, "%q", plan)
	}
}
