package locktest

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestARunEndsForOtherPools(t *testing.T) {
	for name, c := range map[string]struct {
		callers int
		work    time.Duration
		locks   int64 // of the run
	}{
		"after the calls that waited": {callers: 5, work: 6 * time.Millisecond, locks: 5},
		"after 100 ms":                {callers: 50, work: 11 * time.Millisecond, locks: 11},
		"after 32 locks":              {callers: 50, work: followTrip, locks: 32},
	} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			require.Equal(t, c.locks, newChain(t, ps).runOf(c.callers, c.work, 5*followTrip))
		})
	}
}

func TestARunIsShorterAfterALongWaitForTheTurn(t *testing.T) {
	for waited, want := range map[time.Duration]int64{500 * time.Millisecond: 11, 800 * time.Millisecond: 6, time.Minute: 3} {
		runOnPeers(t, waited.String(), 3, func(t *testing.T, ps Peers) {
			require.Equal(t, want, newChain(t, ps).runOf(50, 11*time.Millisecond, waited))
		})
	}
}

// If the turn took longer than the callers' wait to come round, every call would be refused once.
func TestSaturatedPoolsRefuseNoMoreCallsThanInOrderOfArrival(t *testing.T) {
	skipIfShort(t)
	const pools, callers, work, wait, waits = 20, 320, 10 * time.Millisecond, 2 * time.Second, 4
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		all := busyPools(t, ps, pools)
		ps.delay(followTrip)
		var refused atomic.Int64
		stop := keepBusy(callers, func(ctx context.Context, caller int) {
			if all[caller%pools].Do(ctx, "a", lasts(work), WithMaxWait(wait)) != nil && ctx.Err() == nil {
				refused.Add(1)
			}
		})
		time.Sleep(waits * wait)
		stop()
		// In order of arrival, each call lasts for the whole wait, and a lock for a round trip more.
		require.Less(t, refused.Load(), int64(waits*(callers-wait/(work+followTrip))))
	})
}

// runOf keeps callers busy, lets them wait, and returns how many locks they get before the other
// pool has its turn again.
func (c *chain) runOf(callers int, work, wait time.Duration) int64 {
	var locks atomic.Int64
	defer keepBusy(callers, func(ctx context.Context, _ int) {
		_ = c.pool.Do(ctx, "a", func(context.Context) error { locks.Add(1); time.Sleep(work); return nil })
	})()
	time.Sleep(wait)
	require.NoError(c.t, c.first.Unlock(bg))
	defer mustLock(c.t, c.other).Unlock(bg)
	return locks.Load()
}

func TestALateCallIsNoFollower(t *testing.T) {
	for name, further := range map[string][]string{"one key": nil, "several keys": {"b"}} {
		runOnPeers(t, name, 3, func(t *testing.T, ps Peers) {
			c := newChain(t, ps)
			first, late := c.add(bg, further), c.add(timeout(t, time.Second), further)
			time.Sleep(800 * time.Millisecond)
			require.Positive(t, late.after(t, c.start(first)))
			c.finish(late.lock)
		})
	}
}
