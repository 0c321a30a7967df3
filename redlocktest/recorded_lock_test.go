package redlocktest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock"
)

// A client that calls Unlock as soon as it sees the loss is often faster than the goroutine that records the loss.
func TestALossIsRecordedAlsoIfUnlockFollowsAtOnce(t *testing.T) {
	for i := range 10 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel() // it waits for a renewal, most of the time
			ctx, nodes, h := testContext(t), Start(t, 3), NewHistory()
			r := h.Client("a")
			// The next renewal finds the loss two seconds before the deadline, so that no busy machine makes it a late one.
			pool, err := redlock.New(nodes.Clients(), redlock.WithTTL(3*time.Second))
			require.NoError(t, err)
			lock, err := r.Lock(ctx, pool, "x")
			require.NoError(t, err)
			for _, n := range nodes.All() {
				n.Set("lock:x", "another's", time.Minute) // a deleted key could be refilled by a renewal whose reply times out
			}
			select {
			case <-lock.Context().Done():
			case <-time.After(patience):
				t.Fatal("the loss is not reported")
			}
			_ = lock.Unlock(ctx)
			_ = r.Close(pool)
			require.Equal(t, 1, h.Summary().Lost)
			require.ErrorContains(t, h.CheckHonest(0), "without a cause")
		})
	}
}
