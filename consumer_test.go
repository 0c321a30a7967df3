package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// These tests cannot be in the example's file, of which godoc would then show only a part.

// consumeWithAHang gives the example's consumer the orders 1 to 100. The payment of order 85 calls
// onHang, and hangs until its ctx ends, after maxHold at the latest.
func consumeWithAHang(ctx context.Context, t *testing.T, maxHold time.Duration, onHang func()) (orders, paid, again []string) {
	pool, err := redlock.New(redlocktest.Start(t, 3).Clients(), redlock.WithLogger(nil))
	require.NoError(t, err)
	defer pool.Close()
	for i := range 100 {
		orders = append(orders, fmt.Sprint(i+1))
	}
	again = consume(ctx, orders, func(ctx context.Context, order string) error {
		return pool.Do(ctx, "order:"+order, func(work context.Context) error {
			if order == "85" {
				onHang()
				<-work.Done()
				return work.Err()
			}
			paid = append(paid, order)
			return nil
		}, redlock.WithMaxHold(maxHold))
	})
	return orders, paid, again
}

func TestTheConsumerSkipsNoOrderAfterALostLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, paid, again := consumeWithAHang(t.Context(), t, 10*time.Second, func() {})
		require.Equal(t, 99, len(paid))
		require.Equal(t, []string{"85"}, again)
	})
}

func TestTheConsumerKeepsAnOrderThatHangsDuringTheShutdown(t *testing.T) {
	for name, maxHold := range map[string]time.Duration{"its lock is lost": time.Second, "its grace ends": time.Minute} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, shutDown := context.WithCancel(t.Context())
				orders, paid, again := consumeWithAHang(ctx, t, maxHold, shutDown)
				require.Equal(t, orders[:84], paid)
				require.Equal(t, orders[84:], again)
			})
		})
	}
}
