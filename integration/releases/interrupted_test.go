package releases

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAWaiterOfTheLatestReleaseGetsTheLockOfInterruptedWorkAfterOneGrace(t *testing.T) {
	// The default. With the default TTL, keys that merely expire last for four graces or more.
	const grace = 5 * time.Second
	forReleases(t, release.isLatest, func(t *testing.T, old release) {
		for _, then := range []string{"stay", "close", "exit"} {
			t.Run(then, func(t *testing.T) {
				t.Parallel()
				program := checkout.program(t, "interrupted")
				k := newKeyspace(t, old)
				k.useDefaults()
				k.redlock(old, "init", "--yes").expect(0)
				holder := job{start(t, k.URLs(), program, resource, then)}
				fence := holder.acquired()
				waiter := k.startJob(old, "--label", "waiter")
				k.awaitWaiter(old, "waiter")

				fmt.Fprintln(holder.stdin)
				require.Greater(t, waiter.acquired(), fence)
				acquired := time.Now()
				var interrupted int64
				_, err := fmt.Sscan(holder.expect(0), &interrupted)
				require.NoError(t, err)
				waiter.expect(0)

				blocked := acquired.Sub(time.UnixMicro(interrupted))
				t.Log("blocked for", blocked)
				require.GreaterOrEqual(t, blocked, grace, "a late write could land under the next owner")
				assert.Less(timing.Sensitive(t), blocked, grace*3/2)
			})
		}
	})
}
