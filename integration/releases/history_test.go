package releases

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTheHistoryOfEveryReleaseMeansTheSameToday(t *testing.T) {
	forReleases(t, anyRelease, func(t *testing.T, old release) {
		d := drill(t, old)
		h, err := redlocktest.ReadHistory(d.history)
		require.NoError(t, err)
		require.NoError(t, h.CheckExclusive())
		require.NoError(t, h.CheckFences())
		assert.Contains(t, h.Summary().NodeEvents, "vote lost")

		summary, err := json.Marshal(h.Summary())
		require.NoError(t, err)
		numbers := d.results["scenarios"].([]any)[0].(map[string]any)["numbers"].(map[string]any)
		for _, repeated := range []string{"unsure", "left", "nodeSays", "longestStill"} { // other names of numbers that stay
			delete(numbers, repeated)
		}
		require.NotEmpty(t, numbers)
		assert.Subset(t, decode(t, summary), numbers)

		report := func(r release) int {
			page := filepath.Join(t.TempDir(), "page.html")
			got := start(t, nil, r.command(t), "report", d.history, "-o", page).finish()
			require.FileExists(t, page, got.stderr)
			return got.code
		}
		assert.Equal(t, report(old), report(checkout), "the verdict of redlock report")
	})
}
