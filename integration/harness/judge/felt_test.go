package judge

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARunWhoseFaultsWereNotFeltFails(t *testing.T) {
	kinds := []string{"cut", "freeze", "kill"}
	for name, row := range map[string]struct {
		done    map[string]int
		notDone int
		says    string
	}{
		"nothing was done":            {map[string]int{}, 0, "not one"},
		"all were":                    {map[string]int{"cut": 30, "freeze": 30, "kill": 36}, 0, ""},
		"one was not":                 {map[string]int{"cut": 1, "freeze": 1}, 1, ""},
		"two of few were not":         {map[string]int{"cut": 2, "freeze": 1, "kill": 1}, 2, "2 of 6"},
		"few of many were not":        {map[string]int{"cut": 30, "freeze": 30, "kill": 35}, 5, ""},
		"more than a few of many":     {map[string]int{"cut": 30, "freeze": 30, "kill": 34}, 6, "6 of 100"},
		"a kind is missing":           {map[string]int{"cut": 3, "freeze": 3}, 0, "kill was never done"},
		"a kind is missing: too soon": {map[string]int{"cut": 3, "freeze": 2}, 0, ""},
	} {
		e := &Evidence{Notes: Notes{Kinds: kinds, NotDone: make([]string, row.notDone)}, sum: Summary{Kinds: row.done}}
		for _, n := range row.done {
			e.sum.Faults += n
		}
		err := e.checkFelt()
		if row.says == "" {
			require.NoError(t, err, name)
			continue
		}
		require.ErrorContains(t, err, row.says, name)
	}
	require.ErrorContains(t, (&Evidence{Notes: Notes{NotMended: []string{"x"}}, sum: Summary{Faults: 1}}).checkFelt(), "mended")
}

// judged saves notes without a history, and judges them.
func judged(t *testing.T, n Notes) (sum *Summary, dir string) {
	dir = t.TempDir()
	require.NoError(t, n.Save(dir))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "empty.jsonl"), nil, 0o644))
	e, err := Load(dir)
	require.NoError(t, err)
	sum, err = e.Judge(All())
	require.NoError(t, err)
	return sum, dir
}

func TestACrashOrAClientThatStaysAwayFailsTheRun(t *testing.T) {
	sum, _ := judged(t, Notes{Calm: true})
	require.True(t, sum.Kept)
	for check, n := range map[string]Notes{"alive": {Calm: true, Crashed: []string{"c0"}}, "back": {Calm: true, NotBack: "c0"}} {
		sum, _ := judged(t, n)
		require.False(t, sum.Kept)
		require.Contains(t, sum.String(), "BROKEN  "+check)
	}
}

func TestWhatWasNotLookedAtIsNotCalledKept(t *testing.T) {
	sum, dir := judged(t, Notes{Calm: true})
	page, err := os.ReadFile(filepath.Join(dir, "summary.html"))
	require.NoError(t, err)
	for _, check := range []string{"exclusive", "store", "tidy", "felt"} {
		require.Contains(t, sum.String(), "not looked at  "+check)
		require.NotContains(t, sum.String(), "kept    "+check)
		require.Contains(t, string(page), "not looked at: "+check)
	}
	require.Equal(t, 3, strings.Count(string(page), `<li class="good">`), "clean, back and alive")

	require.NoError(t, os.WriteFile(filepath.Join(dir, KeysFile), nil, 0o644))
	require.ErrorAs(t, (&Evidence{Dir: dir}).checkTidy(), new(NotLookedAt), "no key was ever seen")
}
