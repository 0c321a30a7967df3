package integration_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The first waiter is farther away than an offer lasts, and the others are next to the servers.
func TestCallsOfEveryKindAreServedInOrderAfterADeadHolder(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(bg, time.Minute)
		defer cancel()
		patient, fair := redlock.WithNodeTimeout(2*time.Second), redlock.WithFair()
		proxies, urls := r.behindProxies()
		far, near, other := r.warmPoolOf(urls, patient), r.warmPoolOf(r.leastUser(leastCommands), patient), r.warmPool(patient)
		proxies.delay(250 * time.Millisecond)
		r.do(t, all, "SET", "lock:a", "dead", "PX", time.Minute.Milliseconds())

		calls := []func() (*redlock.Lock, error){
			func() (*redlock.Lock, error) { return far.Lock(ctx, "a", fair) },
			func() (*redlock.Lock, error) { return near.RLock(ctx, "a", fair, redlock.WithMaxHold(time.Minute)) },
			func() (*redlock.Lock, error) { return other.MultiLock(ctx, []string{"a", "b"}, fair) },
			func() (*redlock.Lock, error) { return other.RLock(ctx, "a", fair) },
			func() (*redlock.Lock, error) { return near.Lock(ctx, "a", fair, redlock.WithLease(20*time.Second)) },
		}
		fences, errs := make([]uint64, len(calls)), make([]error, len(calls))
		var served sync.WaitGroup
		for i, call := range calls {
			served.Go(func() {
				l, err := call()
				if errs[i] = err; err == nil {
					fences[i], errs[i] = l.Fence(), l.Unlock(bg)
				}
			})
			eventually(t, patience, "Inspect lists the call", func() error {
				h, err := other.Inspect(ctx, "a")
				return is(err == nil && len(h.Waiting) == i+1)
			})
			time.Sleep(100 * time.Millisecond) // closer arrivals may swap
		}
		r.do(t, all, "PEXPIRE", "lock:a", 1)
		served.Wait()
		proxies.delay(0)
		for _, err := range errs {
			succeeds(t, err)
		}
		require.IsIncreasing(timing.Sensitive(t), fences)
	})
}

// One after the other they would take 200 round trips, which is twice the limit.
func TestManyReadersWithLocksOfTheirOwnDoNotWaitForEachOther(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls, redlock.WithNodeTimeout(2*time.Second))
		proxies.delay(20 * time.Millisecond)
		ctx, cancel := context.WithTimeout(bg, 2*time.Second)
		defer cancel()
		var readers sync.WaitGroup
		for range 200 {
			readers.Go(func() {
				assert.NoError(timing.Sensitive(t), unlocked(p.RLock(ctx, "a", redlock.WithMaxHold(time.Minute))))
			})
		}
		readers.Wait()
	})
}
