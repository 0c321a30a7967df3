package integration_test

import (
	"context"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/require"
)

// A job on distant servers has every option for the wait and the work. Its pool is new, its caller hangs up, and it reaches its time limit.
func TestAJobWithAllOptionsRunsOnceOnDistantServers(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const once, limit, grace = 22 * time.Hour, 4 * time.Second, 3 * time.Second
		proxies, urls := r.behindProxies()
		rival := r.warmPoolOf(urls)
		proxies.delay(20 * time.Millisecond)
		holding := func() (servers int) {
			for _, c := range r.Clients() {
				if (c.PTTL(bg, "lock:b").Val() - once).Abs() < 10*time.Minute {
					servers++
				}
			}
			return servers
		}

		ctx, hangUp := context.WithCancel(bg)
		defer hangUp()
		p := r.poolOf(urls)
		succeeds(t, p.MultiDo(ctx, []string{"a", "b"}, func(ctx context.Context) error {
			require.GreaterOrEqual(t, holding(), 3, "before the job")
			hangUp()
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			require.InDelta(timing.Sensitive(t), grace, time.Until(redlock.FromContext(ctx).ValidUntil()), float64(time.Second))
			return nil
		}, redlock.WithMaxWait(time.Millisecond), redlock.WithRunToCompletion(), redlock.WithOnce(once), redlock.WithMaxHold(limit),
			redlock.WithGrace(grace), redlock.WithFair()))
		succeeds(t, p.Close())
		require.GreaterOrEqual(t, holding(), 3, "after the job")

		_, err := rival.Lock(bg, "a", redlock.WithMaxWait(100*time.Millisecond))
		require.ErrorIs(ifSlow(t, err), err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
		r.do(t, all, "del", "lock:a", "lock:b")
	})
}
