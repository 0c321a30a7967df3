package locktest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAMasterThatRestartsBesideADeadShardSaysWhatEndsTheOutage(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		c.SetNodeTimeout(time.Hour)
		dead := c.bystander(1)
		dead.Kill()
		c.master(0).Reboot(true)
		p := c.pool()
		_, err := lockWithin(p, healedWithin)
		require.Error(t, err)
		require.Regexp(t, `its restart delay cannot begin.*bring back each dead master`, unlocked(p.TryLock(bg, "a")))

		dead.Reboot(true)
		require.NoError(t, unlocked(lockWithin(p, healedWithin)))
	})
}

func TestAMigratingSlotSaysHowToReshardWithoutAnOutage(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		c.migrate()
		require.Regexp(t, `its slot is migrating.*for the restart delay.*leave the votes' slots in place`, unlocked(c.pool().TryLock(bg, "a")))
	})
}
