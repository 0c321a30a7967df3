//go:build linux

package presets

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// poolInZone returns a connected pool that is 2 ms nearer to one server than to the others.
func poolInZone(t *testing.T, set *servers.Set, near int, observer redlock.Observer) *redlock.Pool {
	var clients []*redis.Client
	for i, s := range set.All() {
		o := &redis.Options{Addr: s.Addr()}
		if i != near {
			o.Dialer = relay.Distant(new(net.Dialer).DialContext, relay.Fixed(2*time.Millisecond))
		}
		client := redis.NewClient(o)
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	pool, err := redlock.New(clients, redlock.WithLogger(nil), redlock.WithNodeTimeout(5*time.Second), redlock.WithObserver(observer))
	require.NoError(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	_, err = pool.TryLock(t.Context(), fmt.Sprint("zone ", near))
	require.NoError(t, err)
	return pool
}

func TestEveryTickFromThreeZonesHasOneWinner(t *testing.T) {
	t.Parallel()
	ticks := 30
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		ticks = 1000
	}
	set := servers.Start(t, 3)
	redlocktest.Init(t, set.Clients()...)
	var splits atomic.Int32
	var pools []*redlock.Pool
	for zone := range set.Len() {
		pools = append(pools, poolInZone(t, set, zone, redlock.Observer{Acquired: func(e redlock.Event) {
			if e.Attempt > 1 {
				splits.Add(1)
			}
		}}))
	}
	var took []time.Duration
	// On a busy machine the tries seldom meet.
	for tick := 0; tick < ticks || tick < 1000 && splits.Load() == 0; tick++ {
		locks, errs, began := make([]*redlock.Lock, len(pools)), make([]error, len(pools)), time.Now()
		var calls sync.WaitGroup
		for i, pool := range pools {
			calls.Go(func() { locks[i], errs[i] = pool.TryLock(t.Context(), "tick") })
		}
		calls.Wait()
		took = append(took, time.Since(began))
		winners := slices.DeleteFunc(locks, func(l *redlock.Lock) bool { return l == nil })
		require.Less(t, len(winners), 2, "tick %d has several owners", tick)
		require.NotEmpty(t, winners, "tick %d has no winner: %v", tick, errs)
		require.NotErrorIs(t, errors.Join(errs...), redlock.ErrNoQuorum)
		require.NoError(t, winners[0].Unlock(t.Context()))
	}
	slices.Sort(took)
	t.Logf("RESULT: %d contests between three zones had one winner each; %d split the vote. One took %v (median), %v at most.",
		len(took), splits.Load(), took[len(took)/2].Round(time.Millisecond), slices.Max(took).Round(time.Millisecond))
	require.Positive(t, splits.Load(), "no vote was split")
}
