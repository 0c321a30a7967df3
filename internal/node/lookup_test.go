package node

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestANameIsLookedUpAgainWithinF(t *testing.T) {
	for name, c := range map[string]struct{ failover, want time.Duration }{
		"no F":            {0, longestLookupPause},
		"a long F":        {time.Hour, longestLookupPause},
		"a third is left": {15 * time.Second, 10 * time.Second},
		"2 s are left":    {4 * time.Second, 2 * time.Second},
		"a tiny F":        {ms, time.Second},
	} {
		require.Equal(t, c.want, lookupPause(c.failover, false), name)
	}
}

func TestALookupsPauseCountsFromTheStartOfTheLastDial(t *testing.T) {
	const pause = 10 * time.Second
	began := clock.Mono(time.Minute)
	ended := began.Add(4 * time.Second)
	for range 1000 {
		var l lookups
		l.plan(began, ended, pause, firstSpread)
		require.LessOrEqual(t, l.next, began.Add(pause), "it is late")
		require.Greater(t, l.next, ended, "slow dials are all repeated at once")
	}
}
