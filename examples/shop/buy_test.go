package shop

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// step is how long a lookup takes, and a write. So an order is 20 ms of work.
const step = 10 * time.Millisecond

// rush is 200 buyers a second, of whom a quarter fit.
var rush = load{requests: 600, every: 5 * time.Millisecond, timeout: 500 * time.Millisecond}

// warehouse has one item, and checks nothing when it places an order.
type warehouse struct {
	pieces          int
	onLeft, onPlace func(context.Context, Order) error // nil, or what happens before the step

	mu     sync.Mutex // guards the field below
	placed map[string]time.Time
}

func newWarehouse(pieces int) *warehouse {
	return &warehouse{pieces: pieces, placed: map[string]time.Time{}}
}

func (w *warehouse) Left(ctx context.Context, order Order) (int, error) {
	if w.onLeft != nil {
		if err := w.onLeft(ctx, order); err != nil {
			return 0, err
		}
	}
	w.mu.Lock()
	left := w.pieces - len(w.placed)
	if _, ok := w.placed[order.ID]; ok {
		left++
	}
	w.mu.Unlock()
	return left, work(ctx, step)
}

func (w *warehouse) Place(ctx context.Context, order Order) error {
	if w.onPlace != nil {
		if err := w.onPlace(ctx, order); err != nil {
			return err
		}
	}
	if err := work(ctx, step); err != nil {
		return err
	}
	w.store(order)
	return nil
}

func (w *warehouse) store(order Order) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.placed[order.ID] = time.Now()
}

func order(i int) Order { return Order{ID: fmt.Sprint(i), Item: "kettle"} }

func requireFree(t *testing.T, pool *redlock.Pool, resource string) {
	t.Helper()
	lock, err := pool.TryLock(t.Context(), resource)
	require.NoError(t, err)
	require.NoError(t, lock.Unlock(t.Context()))
}

func TestBuyersWhoFitAreInTime(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		w, began := newWarehouse(rush.requests), time.Now()
		inTime, failures := rush.run(t, func(ctx context.Context, i int) error {
			return Buy(ctx, pools[i%3], w, order(i))
		})
		fit := int(time.Duration(rush.requests) * rush.every / (2 * step))
		t.Logf("%d orders are in time; %d fit while buyers arrive, for %v", inTime, fit, time.Since(began))
		assert.GreaterOrEqual(t, inTime, fit*9/10)
		assert.Equal(t, inTime, len(w.placed), "an order was placed after its buyer had left")
		for _, err := range failures {
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NotErrorIs(t, err, context.DeadlineExceeded, "the buyer got no answer in time")
		}
	})
}

func TestARushDoesNotOversell(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		w, short := newWarehouse(10), rush
		short.requests = 60
		sold, _ := short.run(t, func(ctx context.Context, i int) error { return Buy(ctx, pools[i%3], w, order(i)) })
		require.Equal(t, 10, sold)
		require.Len(t, w.placed, 10)
		require.ErrorIs(t, Buy(t.Context(), pools[0], w, order(-1)), ErrSoldOut)
		require.NoError(t, Buy(t.Context(), pools[0], w, order(0)), "a retry")
	})
}

func TestAWriteThatLandsLateDoesNotOversell(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		w := newWarehouse(1)
		w.onPlace = func(_ context.Context, order Order) error {
			time.AfterFunc(time.Second, func() { w.store(order) })
			time.Sleep(150 * time.Millisecond)
			return context.DeadlineExceeded
		}
		require.ErrorIs(t, Buy(t.Context(), pools[0], w, order(0)), context.DeadlineExceeded)
		w.onPlace = nil
		require.ErrorIs(t, Buy(t.Context(), pools[1], w, order(1)), ErrSoldOut)
	})
}

func TestAFailureBeforeTheWriteDelaysNobody(t *testing.T) {
	broken := errors.New("503 Service Unavailable")
	for name, c := range map[string]struct {
		lookup func(ctx context.Context, leave func()) error
		want   error
	}{
		"the lookup hangs": {func(ctx context.Context, _ func()) error { return work(ctx, time.Hour) }, context.DeadlineExceeded},
		"the lookup fails": {func(context.Context, func()) error { return broken }, broken},
		"the buyer leaves": {func(_ context.Context, leave func()) error { leave(); return nil }, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
				request, leave := context.WithTimeout(t.Context(), rush.timeout)
				defer leave()
				w, began := newWarehouse(1), time.Now()
				w.onLeft = func(ctx context.Context, _ Order) error { return c.lookup(ctx, leave) }
				require.ErrorIs(t, Buy(request, pools[0], w, order(0)), c.want)
				require.Less(t, time.Since(began), rush.timeout)
				require.Empty(t, w.placed)
				requireFree(t, pools[1], "item:kettle")
			})
		})
	}
}

func TestABuyerWhoLeavesDoesNotCutTheWrite(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		request, leave := context.WithCancel(t.Context())
		defer leave()
		w := newWarehouse(1)
		w.onPlace = func(context.Context, Order) error { leave(); return nil }
		require.NoError(t, Buy(request, pools[0], w, order(0)))
		requireFree(t, pools[1], "item:kettle")
	})
}

func TestARequestPastItsDeadlineBuysNothing(t *testing.T) {
	onInstances(t, func(t *testing.T, pools []*redlock.Pool) {
		request, cancel := context.WithTimeout(t.Context(), -time.Second)
		defer cancel()
		require.ErrorIs(t, Buy(request, pools[0], nil, order(0)), context.DeadlineExceeded)
	})
}
