package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestValidityCountsFromTheFirstRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps := newPeers(t, 3)
		p := testPool(t, ps)
		warm(t, p)
		ps[1].Do(func() { ps[1].Delay = 50 * time.Millisecond })
		ps[2].Do(func() { ps[2].Delay = 70 * time.Millisecond })
		_, err := p.Lock(bg, "b") // the last node is busy with this for another 20 ms, and is asked for "a" that much later
		require.NoError(t, err)
		start := time.Now()
		l := mustLock(t, p, WithLease(10*time.Second))
		require.Equal(t, start.Add(9898*time.Millisecond), l.ValidUntil())
	})
}

func TestAShortLockIsRenewedBesideALongOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p := testPool(t, newPeers(t, 3))
		long, err := p.Lock(bg, "b")
		require.NoError(t, err)
		time.Sleep(time.Second)
		short := mustLock(t, p, WithTTL(time.Second))
		time.Sleep(5 * time.Second)
		require.NoError(t, short.Err())
		require.NoError(t, long.Err())
	})
}

// The machine is suspended in mid-round. It wakes after the deadline, but before the one that the renewal would set.
func TestARenewalDoesNotReviveAnExpiredLock(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ps, c := newPeers(t, 3), &suspendClock{}
		l := mustLock(t, newPoolAt(t, ps, c), WithLease(3*time.Second))
		time.Sleep(2 * time.Second)
		for _, x := range ps {
			x.Do(func() { x.Delay = 2 * time.Millisecond })
		}
		time.AfterFunc(time.Millisecond, func() {
			const asleep = 980 * time.Millisecond // the keys are still there
			c.jump(asleep)
			for _, x := range ps {
				x.Step(asleep)
			}
		})
		err := l.Extend(bg)
		require.False(t, l.Valid(), "valid again")
		require.ErrorIs(t, err, ErrLost)
	})
}
