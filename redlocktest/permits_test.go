package redlocktest

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAHistoryCountsTheHoldersOfASemaphore(t *testing.T) {
	ctx, nodes, h, store := testContext(t), Start(t, 1), NewHistory(), NewStore()
	pool, client := openPool(t, nodes), h.Client("a")
	var held []*RecordedLock
	for range 40 {
		if l, err := client.TryLock(ctx, pool, "r", redlock.WithPermits(3)); err == nil {
			held = append([]*RecordedLock{l}, held...)
		}
	}
	left, err := NewHistory().FindLeftovers(ctx, "lock:", nodes.Node(0).Client())
	require.NoError(t, err)
	for _, l := range held {
		require.NoError(t, l.Write(ctx, store))
		require.NoError(t, l.Unlock(ctx))
	}
	require.NoError(t, h.Check())
	require.Len(t, held, 3)
	require.Equal(t, 3, left)
}

func TestAThirdHolderOfTwoPermitsIsAViolation(t *testing.T) {
	for third, text := range []string{`the lock of "r" at the same time`, `"r" (permit 1) at the same time`, `permit 2 of "r", which has only 2`} {
		h := NewHistory()
		for i, number := range []int{0, 1, third} {
			require.NoError(t, h.CheckExclusive())
			client := string(rune('a' + i))
			h.Add(Record{At: time.Duration(1 + i), Kind: Acquired, Client: client, Resources: []string{"r"}, Permit: number, Permits: 2})
			h.Add(Record{At: time.Second, Kind: Releasing, Client: client})
		}
		require.ErrorContains(t, h.CheckExclusive(), text)
	}
}
