//go:build linux

package presets

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSwitchingAMultiLockOfAThousandBusyAccountsGetsItsTurn(t *testing.T) {
	long(t)
	for own, rivals := range map[generation]generation{onQueueing: onQueueing, onPolling: onRedsync} {
		for _, nodes := range []int{1, 3} {
			for _, roundTrip := range []time.Duration{0, 20 * time.Millisecond} {
				t.Run(fmt.Sprintf("%s,nodes=%d,rtt=%v", rivals, nodes, roundTrip), func(t *testing.T) {
					addrs := serversAt(t, nodes, roundTrip)
					settleBusyAccounts(t, own.open(t, addrs), own.locker(t, addrs), rivals.locker(t, addrs))
				})
			}
		}
	}
}

// settleBusyAccounts locks all accounts a few times, while each is booked 1 % of the time.
func settleBusyAccounts(t *testing.T, pool *redlock.Pool, lockers ...func(key string, work func())) {
	const booking = 50 * time.Millisecond
	accounts, owners := make([]string, 1000), make([]atomic.Int32, 1000)
	use := func(owners []atomic.Int32) {
		for i := range owners {
			assert.EqualValues(t, 1, owners[i].Add(1), "two owners")
			defer owners[i].Add(-1)
		}
		time.Sleep(booking)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer cancel()
	for i := range accounts {
		accounts[i] = fmt.Sprint("account:", i)
		callers.Go(func() {
			for {
				select {
				case <-time.After(time.Duration(rand.ExpFloat64() * float64(99*booking))):
					lockers[i%len(lockers)](accounts[i], func() { use(owners[i : i+1]) })
				case <-ctx.Done():
					return
				}
			}
		})
	}
	var waits []time.Duration
	for range 3 {
		time.Sleep(time.Second)
		began := time.Now()
		require.NoError(timing.Sensitive(t), pool.MultiDo(ctx, accounts, func(context.Context) error {
			waits = append(waits, time.Since(began).Round(10*time.Millisecond))
			use(owners)
			return nil
		}, redlock.WithMaxWait(15*time.Second)))
	}
	t.Logf("RESULT: %s: the MultiLock waited %v.", t.Name(), waits)
}
