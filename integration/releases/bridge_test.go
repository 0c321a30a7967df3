package releases

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The rival knows nothing of renewals on waiting nodes. It waits all the time, and gives the nodes
// their votes back as we do.
func TestALockThatOutlastsARestartOfAllServersKeepsAnOlderReleaseOut(t *testing.T) {
	// Later releases acquire by the same rules.
	oldest := func(r release) bool { return r.revision == "675668d" }
	forReleases(t, oldest, func(t *testing.T, old release) {
		for name, flags := range map[string][]string{"writer": nil, "reader": {"--shared"}} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				k := newKeyspace(t, old, checkout)
				// Leave time for slow restarts.
				k.ttl, k.guard = max(k.ttl, 10*time.Second), max(k.guard, 10*time.Second)
				k.redlock(old, "init", "--yes").expect(0)
				holder := k.startJob(checkout, flags...)
				fence := holder.acquired()
				k.awaitMarkers("votes")
				rival := k.startJob(old, "--label", "rival")
				k.awaitWaiter(checkout, "rival")
				id := k.list(old).ID

				for _, s := range k.All() {
					s.Restart()
				}
				k.awaitMarkers("votes")
				if !holder.isRunning() {
					holder.expect(0)
				}
				require.Equal(t, id, k.list(old).ID, "two owners")
				k.requireRefused(old, exitHeld)
				holder.expect(0)
				require.Greater(t, rival.acquired(), fence)
				rival.expect(0)
			})
		}
	})
}
