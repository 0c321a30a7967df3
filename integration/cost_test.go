package integration_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock/redlock"
)

// If nobody else wants the resource, the ability to wait costs nearly nothing.
func TestLockAllocatesHardlyMoreThanTryLock(t *testing.T) {
	onProcesses(t, func(t *testing.T, r *rig) {
		p := r.warmPoolOf(r.URLs()[:1]) // with several nodes, some may not be asked before there is a quorum
		cost := func(lock func() (*redlock.Lock, error)) float64 {
			return testing.AllocsPerRun(500, func() {
				l, err := lock()
				require.NoError(t, err)
				require.NoError(t, l.Unlock(bg))
			})
		}
		try := cost(func() (*redlock.Lock, error) { return p.TryLock(bg, "a") })
		lock := cost(func() (*redlock.Lock, error) { return p.Lock(bg, "a") })
		t.Logf("TryLock and Unlock: %.0f allocations; Lock and Unlock: %.0f", try, lock)
		require.LessOrEqual(t, lock, try+3)
	})
}
