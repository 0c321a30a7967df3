package locking

import (
	"context"
	"testing"
	"time"

	"github.com/redlock/redlock"
	. "github.com/redlock/redlock/integration/rig"
	"github.com/stretchr/testify/require"
)

func TestExtendForSetsTheExpiryOfWritersAndReaders(t *testing.T) {
	r := NewRig(t)
	p := r.WarmPool()
	for _, take := range []func(context.Context, string, ...redlock.LockOption) (*redlock.Lock, error){p.Lock, p.RLock} {
		l, err := take(bg, "a", redlock.WithLease(10*time.Second))
		Succeeds(t, err)
		Until(t, "all servers have the lock", func() bool { return r.Left("lock:a") > 0 })
		for _, d := range []time.Duration{time.Hour, 10 * time.Second, 25 * time.Second, time.Minute} {
			Succeeds(t, l.ExtendFor(bg, d))
			require.Less(t, time.Until(l.ValidUntil()), min(d, 30*time.Second))
			Until(t, "the keys expire in "+d.String(), func() bool { left := r.Left("lock:a"); return d/2 < left && left <= d })
		}
		Succeeds(t, l.Unlock(bg))
	}
}
