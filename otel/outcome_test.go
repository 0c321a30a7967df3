package redlockotel

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestOutcomes(t *testing.T) {
	bg := t.Context()
	pool, err := redlock.Open(redlocktest.Start(t, 3).URLs(),
		redlock.WithLogger(nil), redlock.WithNodeTimeout(7*time.Second))
	require.NoError(t, err)
	defer pool.Close()
	late, cancel := context.WithDeadline(bg, time.Now())
	defer cancel()
	_, tooLate := pool.Lock(late, "a") // no node was asked, so none is to blame
	cancelled, cancel := context.WithCancel(bg)
	cancel()
	_, left := pool.Lock(cancelled, "a")
	lock, err := pool.Lock(bg, "a")
	require.NoError(t, err)
	_, heldHere := pool.TryLock(bg, "a")
	heldTooLong := errors.Join(context.DeadlineExceeded, heldHere)
	_, within := pool.Lock(lock.Context(), "a")
	_ = pool.Close()
	_, closed := pool.Lock(bg, "a")
	for _, c := range []struct {
		err     error
		want    outcome
		isError bool
	}{
		{nil, "acquired", false}, {left, "cancelled", false}, {heldTooLong, "held", false}, {within, "held", false},
		{tooLate, "timeout", true}, {closed, "closed", true}, {errors.New("new"), "other", true},
		{redlock.ErrTooManyWaiters, "too_many_waiters", true}, {redlock.ErrHandoffSpent, "handoff_spent", true},
	} {
		require.Equal(t, c.want, outcomeOf(c.err), "%v", c.err)
		require.Equal(t, c.isError, c.want.isError(), c.want)
	}
}
