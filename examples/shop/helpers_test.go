package shop

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// onInstances runs a test in virtual time, with the pools of three instances on the same nodes.
func onInstances(t *testing.T, test func(t *testing.T, pools []*redlock.Pool)) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Start(t, 3)
		for _, node := range nodes.All() {
			node.Delay(500 * time.Microsecond)
		}
		pools := make([]*redlock.Pool, 3)
		for i := range pools {
			pool, err := redlock.New(nodes.Clients(), redlock.WithLogger(nil))
			require.NoError(t, err)
			defer pool.Close()
			require.NoError(t, pool.Ready(t.Context()))
			pools[i] = pool
		}
		test(t, pools)
	})
}

// load is a number of requests that arrive at a steady pace, each with a timeout.
type load struct {
	requests       int
	every, timeout time.Duration
}

// run returns how many requests have succeeded in time, and the errors of the others.
func (l load) run(t *testing.T, serve func(ctx context.Context, i int) error) (inTime int, failures []error) {
	results := make([]error, l.requests)
	var running sync.WaitGroup
	for i := range results {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), l.timeout)
			defer cancel()
			if results[i] = serve(ctx, i); results[i] == nil {
				results[i] = ctx.Err()
			}
		})
		time.Sleep(l.every)
	}
	running.Wait()
	for _, err := range results {
		if err != nil {
			failures = append(failures, err)
		}
	}
	return l.requests - len(failures), failures
}

// work takes d, unless ctx ends first.
func work(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
