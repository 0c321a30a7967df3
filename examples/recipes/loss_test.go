package recipes

import (
	"context"
	"log"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newRobbedHost returns a pool, and a function that gives a resource to a rival behind the pool's
// back.
func newRobbedHost(t *testing.T) (*redlock.Pool, func(resource string)) {
	nodes := redlocktest.Start(t, 3)
	pool, err := redlock.Open(nodes.URLs(), redlock.WithLogger(nil), redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	t.Cleanup(func() { pool.Close() })
	return pool, func(resource string) {
		for _, n := range nodes.All() {
			n.Set("lock:"+resource, "a rival", 0)
		}
	}
}

func shortly(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	t.Cleanup(cancel)
	return ctx
}

func TestACertmagicCallerThatLostItsLockFreesNoOthers(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		lost := make(chan bool, 10)
		hosts := f.newHosts(redlock.WithMaxHold(2*time.Second), redlock.WithObserver(redlock.Observer{Lost: func(redlock.Event) { lost <- true }}))
		storage, other := &CertmagicStorage{Pool: hosts[0]}, &CertmagicStorage{Pool: hosts[1]}
		require.NoError(t, storage.Lock(t.Context(), "example.com"))
		<-lost
		second := make(chan error, 1)
		go func() { second <- storage.Lock(t.Context(), "example.com") }()
		require.NoError(t, storage.Lock(t.Context(), "other.example.com"))
		assert.Never(t, func() bool { return len(second) > 0 }, 300*time.Millisecond, 10*time.Millisecond, "two callers work at once")
		locked, err := storage.TryLock(t.Context(), "example.com")
		require.NoError(t, err)
		require.False(t, locked)

		assert.ErrorIs(t, storage.Unlock(t.Context(), "example.com"), redlock.ErrLost)
		require.NoError(t, <-second)
		locked, err = other.TryLock(t.Context(), "example.com")
		require.NoError(t, err)
		require.False(t, locked, "the first caller has freed the second one's lock")
		require.NoError(t, storage.Unlock(t.Context(), "example.com"))
	})
}

func TestACertmagicCallThatFailsLeavesNothingLocked(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hosts := f.newHosts()
		storage, other := &CertmagicStorage{Pool: hosts[0]}, &CertmagicStorage{Pool: hosts[1]}
		require.ErrorContains(t, storage.RenewLockLease(t.Context(), "example.com", time.Minute), "not locked")
		require.NoError(t, other.Lock(t.Context(), "example.com"))
		require.ErrorIs(t, other.Lock(shortly(t), "example.com"), context.DeadlineExceeded)
		require.ErrorIs(t, storage.Lock(shortly(t), "example.com"), context.DeadlineExceeded)
		require.ErrorContains(t, storage.Unlock(t.Context(), "example.com"), "not locked")
		require.NoError(t, other.Unlock(t.Context(), "example.com"))
		require.NoError(t, storage.Lock(t.Context(), "example.com"))
	})
}

func TestAGocronElectorKeepsOthersOutUntilItIsClosed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hosts := f.newHosts()
		elector := NewGocronElector(hosts[0], "gocron")
		defer elector.Close()
		require.Eventually(t, func() bool { return elector.IsLeader(t.Context()) == nil }, 10*time.Second, time.Millisecond)
		// Shutdown comes first and then Close, while the scheduler's jobs may still run.
		_ = hosts[0].Shutdown(shortly(t))
		require.Error(t, elector.IsLeader(t.Context()))
		_, err := hosts[1].Lock(shortly(t), "gocron")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestCronAndGocronLogALossSinceTheLastRenewal(t *testing.T) {
	const interval = time.Minute
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	pool, rob := newRobbedHost(t)
	lock, err := NewGocronLocker(pool, interval).Lock(t.Context(), "invoice")
	require.NoError(t, err)
	OnOneHost(pool, "report", interval, func(context.Context) error {
		rob("report")
		rob("gocron:invoice")
		return nil
	})()
	_ = lock.Unlock(t.Context()) // as gocron does
	assert.Regexp(t, "job=report.*lost", logged.String())
	assert.Regexp(t, "job=invoice.*lost", logged.String())
}
