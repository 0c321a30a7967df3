package harness

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

var errNotServed = errors.New("not served")

func TestBackExcusesAStallOfTheHarnessAndNoMore(t *testing.T) {
	const ttl = 4 * time.Second
	limit := ttl
	if testing.Short() {
		limit += time.Minute
	}
	for name, c := range map[string]struct {
		stall, servedAfter time.Duration
		back               bool
	}{
		"in time":                    {0, limit - time.Second, true},
		"late":                       {0, limit + time.Second, false},
		"in time apart from a stall": {time.Hour, time.Hour + limit - time.Second, true},
		"late by more than a stall":  {time.Hour, time.Hour + limit + time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := &World{
					Site:     &Site{Timing: Timing{TTL: ttl}},
					History:  redlocktest.NewHistory(),
					Workload: lateWorkload{served: time.Now().Add(c.servedAfter)},
				}
				w.awaitBack(stalledUntil(time.Now().Add(c.stall)))
				require.Equal(t, c.back, w.notes.NotBack == "", w.notes.NotBack)
			})
		})
	}
}

func TestPollTakesNoSlowAnswerForAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := Poll(time.Second, func() error {
			calls++
			time.Sleep(time.Minute)
			return errNotServed
		})
		require.ErrorIs(t, err, errNotServed)
		require.Equal(t, 2, calls, "one call begins before the limit, and one after it")
	})
}

// lateWorkload is ready from a given time on.
type lateWorkload struct {
	Workload
	served time.Time
}

func (l lateWorkload) Ready(time.Duration) error {
	if time.Now().Before(l.served) {
		return errNotServed
	}
	return nil
}

// stalledUntil returns the Sleep of a process in which no timer fires before end.
func stalledUntil(end time.Time) sleepFunc {
	return func(ctx context.Context, d time.Duration) bool {
		return Sleep(ctx, max(d, time.Until(end)))
	}
}
