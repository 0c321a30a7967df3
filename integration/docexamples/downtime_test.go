package docexamples

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// The godoc of WithTTL names the TTLs below which a lock no longer survives a majority's restart.
func TestTheShortDowntimeEndsAtTheTTLsOfTheGodoc(t *testing.T) {
	for nodes, threshold := range map[int]time.Duration{3: 23 * time.Second, 1: 17 * time.Second} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			require.False(t, survivesEachRestart(t, nodes, threshold-2*time.Second))
			require.True(t, survivesEachRestart(t, nodes, threshold+2*time.Second))
		})
	}
}

// survivesEachRestart restarts a majority at moments all over the interval between two renewals.
func survivesEachRestart(t *testing.T, nodes int, ttl time.Duration) bool {
	survives := true
	for after := time.Second; survives && after < time.Second+ttl/3; after += time.Second / 2 {
		synctest.Test(t, func(t *testing.T) {
			servers := redlocktest.Start(t, nodes)
			pool, err := redlock.New(servers.Clients(), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			lock, err := pool.Lock(t.Context(), "import", redlock.WithTTL(ttl), redlock.WithMaxWait(time.Minute))
			require.NoError(t, err)
			time.Sleep(after)
			for _, n := range servers.All()[:nodes/2+1] {
				require.NoError(t, n.Restart())
			}
			time.Sleep(2 * ttl)
			survives = lock.Valid()
		})
	}
	return survives
}
