package locking

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/stretchr/testify/require"
)

func TestUnlockFindsALossOnServersThatHaveSwappedNames(t *testing.T) {
	r := NewRig(t)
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
