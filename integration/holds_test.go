package integration_test

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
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
