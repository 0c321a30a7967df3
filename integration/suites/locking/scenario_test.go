package locking

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

var bg = context.Background()

// These scenarios also run in virtual time, in internal/locktest.

func TestAHungMajorityEndsWithTheCtx(t *testing.T) { scenario.HungMajority(t, newServers(t)) }
func TestAPanicInDoReleasesAndGoesOn(t *testing.T) { scenario.PanicInDo(t, newServers(t)) }
func TestUnlockWithADeadCtx(t *testing.T)          { scenario.UnlockWithCanceledContext(t, newServers(t)) }

func TestACancelledAcquireIsBackAtOnceAndUndone(t *testing.T) {
	scenario.CanceledAcquire(t, newServers(t))
}

func TestKeysGoneOnAMajorityAreALossAtTheNextRenewal(t *testing.T) {
	scenario.KeysDeletedOnMajority(t, newServers(t))
}

func TestUnlockIsBoundedAndFinishedLater(t *testing.T) {
	for name, outage := range map[string]struct{ begin, end func(*servers.Server) }{
		"frozen":       {(*servers.Server).Freeze, (*servers.Server).Thaw},
		"disconnected": {(*servers.Server).Disconnect, (*servers.Server).Reconnect},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServers(t)
			if name == "disconnected" && !s.Server(0).CanDisconnect() {
				t.Skip("needs servers with a network of their own")
			}
			scenario.UnlockDuringOutage(t, s, s.Pool(redlock.WithNodeTimeout(NodeTimeout)), func() { s.Each(All, outage.begin) }, func() { s.Each(All, outage.end); s.Gone() })
		})
	}
	t.Run("refused", func(t *testing.T) {
		s := newServers(t)
		proxies, urls := s.BehindProxies()
		refuse := func(on bool) {
			for _, p := range proxies {
				require.NoError(t, p.Refuse(on))
			}
		}
		scenario.UnlockDuringOutage(t, s, s.WarmPoolOf(urls), func() { refuse(true) }, func() { refuse(false); s.Gone() })
	})
}

// realServers implements scenario.Servers in real time.
type realServers struct {
	*Rig
	t *testing.T
}

func newServers(t *testing.T) realServers { return realServers{NewRig(t, Timed), t} }

func (s realServers) Pool(opts ...redlock.Option) *redlock.Pool     { return s.WarmPool(opts...) }
func (s realServers) Delete(key string, servers ...int)             { s.Do(servers, "DEL", key) }
func (s realServers) Within(d time.Duration, what string, f func()) { Within(s.t, d, what, f) }

func (s realServers) HungPool() *redlock.Pool {
	// With go-redis's defaults, no ctx deadline ends a read.
	p := s.PoolOn(s.NewClients(func(int) redis.Options { return redis.Options{} }))
	Warm(s.t, p)
	s.Freeze(Majority...)
	return p
}

func (s realServers) Keys(servers ...int) (n int) {
	for _, i := range servers {
		keys, err := s.KeysOn(i)
		require.NoError(s.t, err)
		n += len(keys)
	}
	return n
}

func (s realServers) Soon(limit time.Duration, what string, cond func() bool) {
	s.t.Helper()
	Soon(s.t, limit, what, func() error { return Is(cond()) })
}
