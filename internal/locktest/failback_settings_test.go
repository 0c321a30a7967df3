package locktest

import (
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAPoolWithOtherSettingsStoresNoCountOfResyncs(t *testing.T) {
	onGroups(t, 1, func(t *testing.T, gs []*group) {
		m, founder := gs[0].now(), groupPool(t, gs)
		warm(t, founder)
		require.NoError(t, founder.Close())
		m.CopyData()
		_, before := m.Snapshot()

		stranger := groupPool(t, gs, WithRestartGuard(2*guard), WithLogger(nil))
		require.ErrorIs(t, unlocked(stranger.TryLock(bg, "a")), ErrSettings)
		time.Sleep(failover / 3) // a pool with the right settings stores the count within this time
		_, after := m.Snapshot()
		require.Equal(t, before, after, "a refused pool has written")
	})
}
