package protocol

import (
	"testing"
	"time"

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
		"the denials lag behind the copies":     {"6 run=a", "2 run=a", 6, 3, 0},
		"only copies stored, then a backup":     {"5 run=a", "", 6, 0, 0},
		"only copies stored, then a denial":     {"5 run=a", "", 6, 1, 1},
		"a reset, then a backup":                {"5 run=a", "2 run=a", 1, 0, 0},
		"a reset, then as many denials as ever": {"5 run=a", "2 run=a", 2, 2, 2},
		"only the copies show a reset":          {"1 run=a", "2 run=a", 2, 1, 1},
		"nothing is stored":                     {"", "", 5, 2, 0},
		"another process":                       {"0 run=b", "0 run=b", 5, 2, 0},
		"damaged":                               {"-1 run=a", "x run=a", 5, 2, 0},
	} {
		stored := StoredResyncs{"resyncs": row.storedFull, "denied": row.storedDenied}
		assert.Equal(t, row.want, Resyncs{Process: "a", Full: row.full, Denied: row.denied}.DeniedSince(stored), name)
	}
}

func TestOnlyOutdatedFieldsAreWritten(t *testing.T) {
	r, now := Resyncs{Process: "a", Full: 5, Denied: 2}, time.UnixMilli(9000)
	stored := func(followed string) StoredResyncs {
		return StoredResyncs{"resyncs": "5 run=a", "denied": "2 run=a", "followed": followed}
	}
	moved := StoredResyncs{"followed": "7000 run=a"}
	assert.Equal(t, stored("7000 run=a"), r.Update(nil, now, 2*time.Second))
	assert.Equal(t, moved, r.Update(stored("6000 run=a"), now, 2*time.Second))
	assert.Equal(t, moved, r.Update(stored("9001 run=a"), now, 2*time.Second), "the clock was set back")
	assert.Nil(t, r.Update(stored("6001 run=a"), now, 2*time.Second))
	assert.Nil(t, r.Update(stored("8000 run=a"), now, 2*time.Second), "another pool knows better")
	assert.Nil(t, r.Update(stored(""), time.Time{}, 2*time.Second), "the server does not tell its time")
}
