package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestANameIsLookedUpAgainWithinF(t *testing.T) {
	for name, c := range map[string]struct {
		failover time.Duration
		failed   bool
		want     time.Duration
	}{
		"no F":            {0, false, longestLookupPause},
		"a long F":        {time.Hour, false, longestLookupPause},
		"a third is left": {15 * time.Second, false, 10 * time.Second},
		"2 s are left":    {4 * time.Second, false, 2 * time.Second},
		"a tiny F":        {ms, false, time.Second},
		"after a failure": {15 * time.Second, true, lookUpAfterFailure},
	} {
		l := lookup{last: clock.Mono(time.Minute), failed: c.failed}
		require.False(t, l.isDue(l.last.Add(c.want-1), c.failover), name)
		require.True(t, l.isDue(l.last.Add(c.want), c.failover), name)
	}
}
