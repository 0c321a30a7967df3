package redlocktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// A client that calls Unlock as soon as it sees the loss is often faster than the goroutine that
// records the loss.
func TestALossIsRecordedAlsoIfUnlockFollowsAtOnce(t *testing.T) {
	for range 10 {
		record(t, func(t *testing.T, h *recording) {
			pool := h.open()
			lock, err := h.a.Lock(t.Context(), pool, "x")
			require.NoError(t, err)
			for _, n := range h.nodes {
				n.Set("lock:x", "another's", time.Minute)
			}
			<-lock.Context().Done()
			_ = lock.Unlock(t.Context())
			_ = h.a.Close(pool)
			require.Equal(t, 1, h.Summary().Lost)
			require.ErrorContains(t, h.CheckHonest(0), "without a cause")
		})
	}
}

func TestALeaseThatEndsDuringExtendForHasEndedAsAgreed(t *testing.T) {
	record(t, func(t *testing.T, h *recording) {
		lock, err := h.a.Lock(t.Context(), h.open(), "x", redlock.WithLease(20*time.Second))
		require.NoError(t, err)
		for _, n := range h.nodes {
			n.Delay(80 * ms)
		}
		require.ErrorIs(t, lock.ExtendFor(t.Context(), 50*ms), redlock.ErrLost)
		require.Len(t, h.after(time.Second, Lost), 1)
		require.NoError(t, h.CheckHonest(0))
	})
}
