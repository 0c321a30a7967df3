package redlock

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A slow node gets the top-up of a lease, for the rest of that lease, behind an Extend.
func TestALateTopUpShortensNoLease(t *testing.T) {
	inBubbles(t, map[string]LockOption{"reader": forReading, "writer": nil}, func(t *testing.T, _ string, kind LockOption) {
		ps := newPeers(t, 3)
		p, rival := testPool(t, ps, WithLogger(nil)), testPool(t, ps)
		warm(t, p)
		warm(t, rival)
		b, c := ps[1], ps[2]
		c.Do(func() { c.Lag = 200 * time.Millisecond })
		_, err := p.TryLock(bg, "keeps c busy")
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		l := mustLock(t, p, kind, WithLease(4*time.Second))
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
