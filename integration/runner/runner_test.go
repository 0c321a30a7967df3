package main

import (
	"fmt"
	"io"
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
		"LateAndLeaks":          {false, 0, "a key is left"},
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
			var out strings.Builder
			r := runner{bin: bin, width: 2, timeout: time.Minute, out: &out}
			if pattern == "LateAndHangs" {
				r.timeout = 200 * time.Millisecond
			}
			require.Equal(t, want.green, r.run([]string{"testdata/cases:" + pattern}) == nil, out.String())
			require.Len(t, r.outcomes, 1+want.retried)
			require.Contains(t, out.String(), fmt.Sprintf("; %d tried again", want.retried))
			require.Contains(t, out.String(), want.says)
			if pattern == "Passes|LateOnce" {
				require.NotContains(t, out.String(), "all is well")
				require.Contains(t, out.String(), "1 tried again for timing (TestLateOnce).")
				require.Contains(t, string(r.results()), "PASS\tTestLateOnce\t")
				require.NotContains(t, string(r.results()), "too slow")
			}
		})
	}

	t.Run("alone", func(t *testing.T) {
		r := runner{bin: bin, width: 2, alone: 1, timeout: 500 * time.Millisecond, out: io.Discard}
		require.Error(t, r.run([]string{"testdata/cases:LateAndHangs", "testdata/cases:Passes"}))
		require.Equal(t, "LateAndHangs", r.outcomes[0].pattern, "the quick one must have waited")
	})
}

func TestRunningNothingIsAFailure(t *testing.T) {
	r := runner{bin: t.TempDir(), width: 1, timeout: time.Minute, out: t.Output()}
	require.ErrorContains(t, r.run(nil), "nothing would run")
	require.ErrorContains(t, r.run([]string{"missing"}), "1 of 1 test processes failed")
	r.width = 0
	require.ErrorContains(t, r.run([]string{"."}), "nothing would run")
}
