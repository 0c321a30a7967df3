package protocol

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOnlyNewDenialsAreUnaccountedFor(t *testing.T) {
	for name, row := range map[string]struct {
		storedFull, storedDenied string
		full, denied, want       int64
	}{
		"nothing has happened":                  {"5 run=a", "2 run=a", 5, 2, 0},
		"backups":                               {"5 run=a", "2 run=a", 9, 2, 0},
		"a denial among backups":                {"5 run=a", "2 run=a", 9, 3, 1},
		"an earlier release has seen a denial":  {"6 run=a", "2 run=a", 6, 3, 0},
		"only earlier releases, then a backup":  {"5 run=a", "", 6, 0, 0},
		"only earlier releases, then a denial":  {"5 run=a", "", 6, 1, 1},
		"a reset, then a backup":                {"5 run=a", "2 run=a", 1, 0, 0},
		"a reset, then as many denials as ever": {"5 run=a", "2 run=a", 2, 2, 2},
		"an earlier release has seen a reset":   {"1 run=a", "2 run=a", 2, 1, 1},
		"nothing is stored":                     {"", "", 5, 2, 0},
		"another process":                       {"0 run=b", "0 run=b", 5, 2, 0},
		"damaged":                               {"-1 run=a", "x run=a", 5, 2, 0},
	} {
		stored := StoredResyncs{"resyncs": row.storedFull, "denied": row.storedDenied}
		assert.Equal(t, row.want, Resyncs{Process: "a", Full: row.full, Denied: row.denied}.DeniedSince(stored), name)
	}
}
