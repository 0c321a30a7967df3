package docexamples

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// These are the tests that docs/testing.md shows.

func TestTheImportStopsWhenItsLockIsLost(t *testing.T) {
	nodes := redlocktest.Start(t, 3)
	pool, err := redlock.Open(nodes.URLs(), redlock.WithTTL(time.Second))
	require.NoError(t, err)
	defer pool.Close()

	err = pool.Do(t.Context(), "import", func(ctx context.Context) error {
		for _, n := range nodes.All() {
			n.Freeze()
		}
		<-ctx.Done() // your import: it has to stop here
		return nil
	}, redlock.WithMaxWait(time.Minute))
	require.ErrorIs(t, err, redlock.ErrLost)
}

func TestAMinutesWorkKeepsItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool, err := redlock.New(redlocktest.Start(t, 3).Clients())
		require.NoError(t, err)
		defer pool.Close()

		err = pool.Do(t.Context(), "import", func(ctx context.Context) error {
			time.Sleep(time.Minute) // your import: longer than the TTL
			return ctx.Err()
		}, redlock.WithMaxWait(time.Second))
		require.NoError(t, err)
	})
}

var _ Locker = (*redlock.Pool)(nil)

type Locker interface { // *redlock.Pool implements it
	Do(ctx context.Context, resource string, fn func(context.Context) error, opts ...redlock.LockOption) error
}

// export is the code under test.
func export(ctx context.Context, locks Locker, write func(context.Context) error) error {
	return locks.Do(ctx, "export", write, redlock.WithMaxWait(2*time.Second))
}

type mockLocker struct{ lock *redlock.Lock }

func (m mockLocker) Do(_ context.Context, _ string, fn func(context.Context) error, _ ...redlock.LockOption) error {
	return m.lock.Do(fn)
}

func TestAnExportStopsWhenItsLockIsLost(t *testing.T) {
	lock, lose := redlocktest.HeldLock(t, "export")
	err := export(t.Context(), mockLocker{lock}, func(ctx context.Context) error {
		lose()
		return ctx.Err()
	})
	require.ErrorIs(t, err, redlock.ErrLost)
}
