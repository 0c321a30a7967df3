package redlock

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/stretchr/testify/require"
)

func TestAShortLockDoesNotWakeTheWatchdog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testPool(t, fakepool.NewPeers(t, 3))
		time.Sleep(2 * longestTick)
		w := p.quorum.watchdog
		ranAt := func() clock.Mono { // after such a pause, the first run tunes the tick
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.tuned
		}
		before := ranAt()
		l, err := p.Lock(bg, "a")
		require.NoError(t, err)
		require.Equal(t, before, ranAt())
		require.NoError(t, l.Unlock(bg))
	})
}
