package locktest

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAHolderFrozenPastItsTTLKnowsAtTheFirstCall(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		c := &Clock{}
		p := newPoolAt(t, ps, c)
		l := mustLock(t, p)
		time.Sleep(time.Second)
		token := l.Token()
		// The freeze: no goroutine of the pool ran, time went on, a rival came and went.
		c.Jump(40 * time.Second)
		ps.del("lock:a")
		require.False(t, l.Valid())
		require.ErrorIs(t, l.Err(), ErrLost)
		require.ErrorIs(t, l.Extend(bg), ErrLost)
		time.Sleep(time.Minute)
		require.False(t, l.Valid())
		require.Zero(t, owners(ps, "lock:a", token), "never taken again")
	})
}

func TestASuspendedMachineLosesItsLocksWithinATick(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		c := &Clock{}
		p := newPoolAt(t, ps, c)
		l := mustLock(t, p)
		time.Sleep(time.Second)
		c.Jump(time.Hour)
		require.False(t, l.Valid())
		require.False(t, l.ValidUntil().After(time.Now()))

		l = mustLock(t, p)
		time.Sleep(time.Second)
		synctest.Wait() // for the watchdog's tick, which would renew at once
		ctx := l.Context()
		c.Jump(20 * time.Second)
		require.True(t, l.Valid())
		require.Less(t, time.Until(l.ValidUntil()), 10*time.Second, "a suspend within the TTL shortens it")
		time.Sleep(15 * time.Second)
		require.True(t, l.Valid(), "and the watchdog goes on")
		c.Jump(time.Minute)
		woken := time.Now()
		<-ctx.Done()
		require.LessOrEqual(t, time.Since(woken), time.Second)
	})
}

func TestASteppedWallClockNeverLengthensALock(t *testing.T) {
	// elsewhere than on Linux the second clock is the wall clock, which may be stepped either way
	bubble(t, func(t *testing.T) {
		for _, step := range []time.Duration{-time.Hour, time.Hour} {
			c := &Clock{}
			p := newPoolAt(t, NewPeers(t, 3), c, WithLease(10*time.Second))
			l := mustLock(t, p)
			c.Jump(step)
			if step < 0 {
				require.True(t, l.Valid())
				time.Sleep(10 * time.Second)
			}
			require.False(t, l.Valid())
		}
	})
}

func TestAClockSteppedBackAndForthCostsNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := &Clock{}
		var readings atomic.Int64
		c.Hook = func() time.Duration { readings.Add(1); return 0 }
		// A clock that can be set is never compared with those of nodes.
		p := newPoolAt(t, NewPeers(t, 3), c, WithRestartGuard(0))
		for _, step := range []time.Duration{time.Hour, -time.Hour, -time.Hour, time.Hour, 60 * time.Millisecond, -60 * time.Millisecond} {
			c.Jump(step)
			time.Sleep(2 * time.Second)
			l := mustLock(t, p)
			before := readings.Load()
			time.Sleep(25 * time.Second)
			require.True(t, l.Valid(), "after a step of %v", step)
			require.Less(t, readings.Load()-before, int64(1000), "nobody must spin")
			require.NoError(t, l.Unlock(bg))
		}
	})
}
