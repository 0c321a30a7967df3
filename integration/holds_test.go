package integration_test

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/require"
)

func TestLongLeasesAndHoldsReachDistantServersBeforeTheCallsReturn(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		proxies, urls := r.behindProxies()
		p := r.warmPoolOf(urls, redlock.WithRestartGuard(30*time.Second), redlock.WithFair())
		proxies.delay(10 * time.Millisecond)
		lasting := func(want time.Duration) (servers int) {
			for _, c := range r.Clients() {
				if (c.PTTL(bg, "lock:b").Val() - want).Abs() < 10*time.Minute {
					servers++
				}
			}
			return servers
		}

		l, err := p.MultiLock(bg, []string{"a", "b"}, redlock.WithLease(48*time.Hour), redlock.WithMinHold(23*time.Hour))
		succeeds(t, err)
		require.GreaterOrEqual(timing.Sensitive(t), lasting(48*time.Hour), 3)
		succeeds(t, l.Unlock(bg))
		require.GreaterOrEqual(t, lasting(23*time.Hour), 3)
		succeeds(t, p.Close())
		require.Equal(timing.Sensitive(t), 5, lasting(23*time.Hour))
		r.do(t, []int{0, 1, 2, 3, 4}, "del", "lock:a", "lock:b")
	})
}

func TestDistantServersThatAllRestartKeepEveryKindOfLock(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		const ttl = 4 * time.Second // time for slow restarts
		r.unused()
		proxies, urls := r.behindProxies()
		p := r.open(urls, redlock.WithTTL(ttl), redlock.WithRestartGuard(ttl), redlock.WithFair())
		proxies.delay(10 * time.Millisecond)
		eventually(t, patience, "every node has a vote", func() error { return allSteady(p) })
		onAll := func(l *redlock.Lock, err error) *redlock.Lock {
			succeeds(t, err)
			eventually(t, patience, "the lock is on all", func() error { return is(l.Margin() == 2) })
			return l
		}
		writer, reader := onAll(p.Lock(bg, "a")), onAll(p.RLock(bg, "r"))
		lease, hold := onAll(p.Lock(bg, "l", redlock.WithLease(time.Hour))), onAll(p.Lock(bg, "h", redlock.WithMinHold(time.Hour)))
		succeeds(t, hold.Unlock(bg))

		r.each(all, (*servers.Server).Restart)
		r.owned(writer, 5, patience)
		handoff, err := writer.Handoff(bg, time.Minute) // waits for the votes
		require.NoError(timing.Sensitive(t), err)
		next, err := p.Adopt(bg, handoff)
		succeeds(t, err)
		require.Greater(t, next.Fence(), writer.Fence())
		for _, l := range []*redlock.Lock{next, reader, lease} {
			succeeds(t, l.Unlock(bg))
		}
		succeeds(t, p.Close())
		require.GreaterOrEqual(t, r.owners("lock:h", hold.Token()), 3)
		r.del("lock:h", all...)
	})
}
