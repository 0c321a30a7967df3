package operations

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/internal/testkit/minitest"
	"github.com/stretchr/testify/require"
)

func TestBestEffortWorksOnPlainMiniredis(t *testing.T) {
	for name, isCluster := range map[string]bool{"plain client": false, "cluster client": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := minitest.Run(t)
			client := redis.NewUniversalClient(&redis.UniversalOptions{Addrs: []string{m.Addr()}, IsClusterMode: isCluster})
			defer client.Close()
			open := func() *redlock.Pool {
				p, err := redlock.NewUniversal([]redis.UniversalClient{client}, redlock.WithBestEffort(), redlock.WithNodeTimeout(time.Second), redlock.WithLogger(nil))
				require.NoError(t, err)
				t.Cleanup(func() { _ = p.Close() })
				return p
			}
			p, rival := open(), open()
			for event, forget := range map[string]func(){
				"FlushAll":    m.FlushAll,
				"FastForward": func() { m.FastForward(time.Minute) },
				"Restart":     func() { minitest.Close(m); m.FlushAll(); require.NoError(t, m.Restart()) },
			} {
				first := rig.MustAcquire(t, p, event)
				rig.RequireHeld(t, rival, event)
				forget()
				second, err := rival.TryLock(t.Context(), event)
				require.NoError(t, err, event)
				require.ErrorIs(t, first.Extend(t.Context()), redlock.ErrLost, event)
				time.AfterFunc(20*time.Millisecond, func() { _ = second.Unlock(t.Context()) })
				require.NoError(t, rig.MustAcquire(t, p, event).Unlock(t.Context()), event)
			}
		})
	}
}
