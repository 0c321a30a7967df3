package locking

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/stretchr/testify/require"
)

// While node 0 connects, the renewal that stores the lease overtakes the acquire, which is then denied because a writer waits.
func TestAReaderIsReleasedWhereItsAcquireWasDeniedAfterItsRenewal(t *testing.T) {
	r := NewRig(t, Real)
	writer := r.WarmPool()
	first, err := r.WarmPool().RLock(bg, "a")
	require.NoError(t, err)
	Until(t, "all servers have the first reader", func() bool { return r.Left("lock:a") > 0 })
	proxies, urls := r.BehindProxies()
	proxies[0].Freeze()
	p := r.PoolOf(urls)
	l, err := p.TryRLock(bg, "a", redlock.WithLease(time.Hour))
	Succeeds(t, err)
	written := make(chan error, 1)
	go func() { written <- Unlocked(writer.Lock(t.Context(), "a")) }()
	r.AwaitSubscribers(1)
	r.AwaitQueued(1, len(All))
	proxies[0].Thaw()
	Until(t, "node 0 has answered both", func() bool {
		return slices.Contains(readers(r, 0), l.Token()) && p.Stats().Nodes[0].Requests >= 2
	})
	require.NoError(t, l.Unlock(bg))
	require.NoError(t, first.Unlock(bg))
	require.NoError(t, <-written)
	r.Released()
}

func TestUnlockFindsALossOnServersThatHaveSwappedNames(t *testing.T) {
	r := NewRig(t, Real)
	var swapped atomic.Bool
	p := r.PoolOn(r.NewClients(func(i int) redis.Options {
		return redis.Options{Addr: r.Server(i).Addr(), Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if i < 2 && swapped.Load() {
				addr = r.Server(1 - i).Addr()
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}}
	}))
	Warm(t, p)
	l := MustLock(t, p, redlock.WithLease(30*time.Second))
	r.AwaitOwners(l, len(All))
	swapped.Store(true)
	r.KillConnections()
	Warm(t, p)
	AwaitVotes(t, p, All...)
	r.Do([]int{0, 1, 2}, "del", "lock:a")
	require.ErrorIs(t, l.Unlock(bg), redlock.ErrLost)
	r.Released()
}
