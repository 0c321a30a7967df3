package locktest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// The keys of a short lock delay expire a round trip before the release arrives, which would have
// queued the pool's next call. A later call of another pool asks in between.
func TestFairOrderHoldsBehindALockDelayOfTheSamePool(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		const roundTrip = 40 * time.Millisecond
		far, near := poolAt(t, ps, roundTrip, WithLogger(nil)), poolAt(t, ps, time.Millisecond)
		l, failed := mustLock(t, near), make(chan struct{})
		go func() {
			_ = far.Do(bg, "a", func(context.Context) error {
				defer close(failed)
				time.Sleep(100 * time.Microsecond)
				return errors.New("the request timed out")
			})
		}()
		synctest.Wait()
		calls := arrivals{t: t}
		calls.add(far.Lock)
		time.Sleep(time.Second / 2) // the far pool subscribes to its wake-ups
		require.NoError(t, l.Unlock(bg))
		<-failed
		time.Sleep(roundTrip * 5 / 4)
		calls.add(near.Lock)
		calls.requireInOrder()
	})
}
