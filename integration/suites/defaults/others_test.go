package defaults

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
)

// Each transfer has its payer's lock, and waits for the other's.
func TestADeadlineEndsTwoOppositeNestedTransfers(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t)
	request, cancel := context.WithTimeout(t.Context(), timeLimit)
	defer cancel()
	hung, giveUp := context.WithTimeout(t.Context(), patience)
	defer giveUp()

	var holding atomic.Int64
	var transfers sync.WaitGroup
	bothHold := make(chan struct{})
	for _, a := range []accounts{{"ann", "bob"}, {"bob", "ann"}} {
		pool := openPool(t, nodes)
		context.AfterFunc(hung, func() { _ = pool.Close() })
		transfers.Go(func() {
			paid := false
			err := pool.Do(request, a.Payer, func(ctx context.Context) error {
				if holding.Add(1) == 2 {
					close(bothHold)
				}
				select {
				case <-bothHold:
				case <-request.Done():
				}
				return pool.Do(ctx, a.Payee, func(context.Context) error { paid = true; return nil })
			})
			// One may get the lock that the other has just given up.
			assert.Equal(t, paid, err == nil, "the result: %v", err)
			if err != nil {
				assert.Equal(t, timedOut, resultOf(err), err)
			}
		})
	}
	transfers.Wait()
	assert.NoError(t, hung.Err(), "the transfers wait for each other for ever")
	assert.EqualValues(timing.Sensitive(t), 2, holding.Load(), "the deadline has come before the deadlock")

	// A wait for a lock leaves no write under way, so it costs no second grace.
	assert.NoError(t, openPool(t, nodes).MultiDo(hung, []string{"ann", "bob"}, func(context.Context) error { return nil }))
	end, _ := request.Deadline()
	assert.Less(timing.Sensitive(t), time.Since(end), grace+slack, "the accounts are blocked for too long")
}

func TestThreeHostsWithOnlyWithOnceRunAJobOnce(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var runs atomic.Int64
	var hosts sync.WaitGroup
	for range 3 {
		pool := openPool(t, nodes)
		hosts.Go(func() {
			ran := false
			err := pool.Do(ctx, "invoices", func(context.Context) error { ran = true; return nil }, redlock.WithOnce(patience/3))
			if ran {
				runs.Add(1)
				assert.NoError(t, err)
			} else {
				assert.ErrorIs(t, err, redlock.ErrHeld)
			}
		})
	}
	hosts.Wait()
	assert.EqualValues(t, 1, runs.Load())
}
