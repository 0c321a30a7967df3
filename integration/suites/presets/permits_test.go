//go:build linux

package presets

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	redsyncredis "github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// semaphoreRig is five servers at a distance, and makes the processes that share a semaphore on
// them.
type semaphoreRig struct {
	t        *testing.T
	set      *servers.Set
	distance time.Duration // of a round trip
}

func newSemaphoreRig(t *testing.T, distance time.Duration) semaphoreRig {
	long(t)
	set := servers.Start(t, 5)
	redlocktest.Init(t, set.Clients()...)
	return semaphoreRig{t, set, distance}
}

func (r semaphoreRig) clients() (all []*redis.Client) {
	for _, s := range r.set.All() {
		o := &redis.Options{Addr: s.Addr(), ContextTimeoutEnabled: true}
		if r.distance > 0 {
			o.Dialer = relay.Distant(new(net.Dialer).DialContext, relay.Fixed(r.distance/2))
		}
		c := redis.NewClient(o)
		r.t.Cleanup(func() { _ = c.Close() })
		all = append(all, c)
	}
	return all
}

func (r semaphoreRig) pool() *redlock.Pool {
	pool, err := redlock.New(r.clients(), redlock.WithLogger(nil))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = pool.Close() })
	require.NoError(r.t, pool.Do(r.t.Context(), "warm", func(context.Context) error { return nil }, redlock.WithMaxWait(time.Minute)))
	return pool
}

func (r semaphoreRig) ours(permits int) scenario.TakePermit {
	return scenario.PermitOf(r.pool(), "exports", redlock.WithPermits(permits))
}

// redsync tries a mutex for each permit in random order, and then pauses as redsync's Lock does.
// With WithFailFast it does not wait for a frozen node once the others have granted.
func (r semaphoreRig) redsync(permits int) scenario.TakePermit {
	var pools []redsyncredis.Pool
	for _, c := range r.clients() {
		pools = append(pools, goredis.NewPool(c))
	}
	rs := redsync.New(pools...)
	return func(ctx context.Context) (func(), error) {
		for ctx.Err() == nil {
			for _, i := range rand.Perm(permits) {
				if m := rs.NewMutex(fmt.Sprint("exports:", i), redsync.WithFailFast(true)); m.TryLockContext(ctx) == nil {
					return func() { _, _ = m.UnlockContext(ctx) }, nil
				}
			}
			time.Sleep(50*time.Millisecond + rand.N(200*time.Millisecond))
		}
		return nil, ctx.Err()
	}
}

func fourProcesses(start func(int) scenario.TakePermit, permits int) []scenario.TakePermit {
	return []scenario.TakePermit{start(permits), start(permits), start(permits), start(permits)}
}

func TestSwitchingToPermitsKeepsThemBusyBesideAFrozenNode(t *testing.T) {
	const permits, callers = 5, 20
	for distance, work := range map[time.Duration]time.Duration{0: 50 * time.Millisecond, 10 * time.Millisecond: 500 * time.Millisecond} {
		t.Run(distance.String(), func(t *testing.T) {
			r := newSemaphoreRig(t, distance)
			ours, theirs := fourProcesses(r.ours, permits), fourProcesses(r.redsync, permits)
			r.set.Server(0).Freeze()
			defer r.set.Server(0).Thaw()
			use := scenario.SharePermits(ours, callers, work, 10*time.Second)
			t.Logf("RESULT: %d callers share %d permits for %v each, %v away and with a frozen node: %v. redsync: %v.", callers, permits, work,
				distance, use, scenario.SharePermits(theirs, callers, work, 10*time.Second))
			require.Equal(t, permits, use.MostHolders)
			require.Greater(timing.Sensitive(t), use.MeanHolders, 0.9*permits)
			require.Less(timing.Sensitive(t), use.LongestWait, min(20*work, 5*time.Second))
		})
	}
}

func TestSwitchingToAThousandPermitsCostsAboutOneRoundTrip(t *testing.T) {
	const permits, held, calls = 1000, 100, 150
	r := newSemaphoreRig(t, 4*time.Millisecond)
	mean := func(take scenario.TakePermit, held int) (d time.Duration) {
		for i := range held + calls {
			began := time.Now()
			release, err := take(t.Context())
			require.NoError(t, err)
			if i >= held {
				d += time.Since(began) / calls
				release()
			}
		}
		return d.Round(10 * time.Microsecond)
	}
	plain, ours, theirs := mean(scenario.PermitOf(r.pool(), "plain"), 0), mean(r.ours(permits), held), mean(r.redsync(permits), held)
	t.Logf("RESULT: With %d of %d permits held, a call takes %v on average. An ordinary lock: %v. redsync: %v.", held, permits, ours, plain, theirs)
	require.Less(timing.Sensitive(t), ours, plain*3/2)
}

func TestSwitchingToAThousandPermitsServesMoreCallersThanThat(t *testing.T) {
	const permits, work = 1000, time.Second
	// The pools join and leave the queues again and again, or stay in them.
	for _, callers := range []int{1004, 2000} {
		t.Run(fmt.Sprint(callers), func(t *testing.T) {
			use := scenario.SharePermits(fourProcesses(newSemaphoreRig(t, 0).ours, permits), callers, work, 10*time.Second)
			t.Logf("RESULT: %d callers share %d permits for %v each: %v.", callers, permits, work, use)
			require.LessOrEqual(t, use.MostHolders, permits)
			require.Greater(timing.Sensitive(t), use.MeanHolders, 0.8*permits)
			require.Less(timing.Sensitive(t), use.LongestWait, 5*work)
		})
	}
}
