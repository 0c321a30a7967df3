package locktest

import (
	"context"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestValidityCountsFromTheFirstRequest(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[1].Do(func() { ps[1].Delay = 50 * time.Millisecond })
		ps[2].Do(func() { ps[2].Delay = 70 * time.Millisecond })
		// The last node is busy with this for another 20 ms, and is asked for "a" that much later.
		require.NoError(t, occupyNodes(p))
		start := time.Now()
		l := mustLock(t, p, WithLease(10*time.Second))
		require.Equal(t, start.Add(9898*time.Millisecond), l.ValidUntil())
	})
}

func TestAShortLockIsRenewedBesideALongOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, NewPeers(t, 3))
		long := mustAcquire(t, p, "b")
		time.Sleep(time.Second)
		short := mustLock(t, p, WithTTL(time.Second))
		time.Sleep(5 * time.Second)
		require.NoError(t, short.Err())
		require.NoError(t, long.Err())
	})
}

// The machine is suspended in mid-round. It wakes after the deadline, but before the one that the
// renewal would set.
func TestARenewalDoesNotReviveAnExpiredLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, c := NewPeers(t, 3), &Clock{}
		l := mustLock(t, newPoolAt(t, ps, c), WithLease(3*time.Second))
		time.Sleep(2 * time.Second)
		ps.delay(2 * time.Millisecond)
		time.AfterFunc(time.Millisecond, func() {
			const asleep = 980 * time.Millisecond // the keys are still there
			c.Jump(asleep)
			ps.step(asleep)
		})
		err := l.Extend(bg)
		require.False(t, l.Valid(), "valid again")
		require.ErrorIs(t, err, ErrLost)
	})
}

// A slow node gets the top-up of a lease, for the rest of that lease, behind an Extend.
func TestALateTopUpShortensNoLease(t *testing.T) {
	type lockFunc = func(*Pool, context.Context, string, ...LockOption) (*Lock, error)
	inBubbles(t, map[string]lockFunc{"reader": (*Pool).RLock, "writer": (*Pool).Lock}, func(t *testing.T, _ string, lock lockFunc) {
		ps := NewPeers(t, 3)
		p, rival := warmPool(t, ps, WithLogger(nil)), warmPool(t, ps)
		b, c := ps[1], ps[2]
		c.Do(func() { c.Lag = 200 * time.Millisecond })
		mustTryLock(t, p, "keeps c busy")
		time.Sleep(time.Millisecond)
		l, err := lock(p, bg, "a", WithLease(4*time.Second))
		require.NoError(t, err)
		time.Sleep(350 * time.Millisecond)
		b.Do(func() { b.Errs["renew"] = "ERR missed" })
		require.NoError(t, l.Extend(bg))
		time.Sleep(time.Second)
		c.Do(func() { c.Lag = 0 })
		if second, err := rival.TryRLock(bg, "a"); err == nil {
			time.Sleep(time.Millisecond)
			require.NoError(t, second.Unlock(bg))
		}
		time.Sleep(time.Until(l.ValidUntil()) - time.Millisecond)
		require.ErrorIs(t, unlocked(rival.TryLock(bg, "a")), ErrHeld, "two owners")
		require.True(t, l.Valid())
	})
}
