package integration_test

import (
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// readers returns who reads "a" on a server.
func (r *rig) readers(i int) []string {
	return r.Server(i).Client().ZRange(bg, "lock:redlock:readers:lock:a", 0, -1).Val()
}

func TestReadersOfSeveralProcessesKeepAWriterOut(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		const short, long = time.Second, 5 * time.Second
		a, b, c := r.pool(redlock.WithTTL(short)), r.pool(redlock.WithTTL(long)), r.pool()
		first, err := a.RLock(bg, "a")
		require.NoError(t, err)
		second, err := b.RLock(bg, "a")
		require.NoError(t, err)
		for _, i := range all {
			eventually(t, nodeTimeout+slack, "all servers know both", func() error { return is(len(r.readers(i)) == 2) })
		}
		_, err = c.TryLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, "held by")
		renewals(t, a, 4)

		// Once the longer one has left, the key lasts no longer than the other needs.
		require.NoError(t, second.Unlock(bg))
		for _, i := range all {
			eventually(t, slack, "the key ends with the last reader", func() error {
				left := r.Server(i).Client().PTTL(bg, "lock:a").Val()
				return is(left > 0 && left <= short)
			})
		}
		w := awaits(t, c)
		r.eachHears(1)
		assert.Less(timing.Sensitive(t), w.takes(first), promptly)
		_ = a.Close() // waits for the releases beyond the quorum
		for _, i := range all {
			require.Empty(t, r.readers(i))
		}
	})
}

func TestAReadLockIsKeptAndReleasedByServersOutOfMemory(t *testing.T) {
	onReal(t, func(t *testing.T, r *rig) {
		a, b := r.pool(redlock.WithTTL(time.Second)), r.pool(redlock.WithTTL(20*time.Second))
		short, err := a.RLock(bg, "a")
		require.NoError(t, err)
		long, err := b.RLock(bg, "a")
		require.NoError(t, err)
		for _, i := range all {
			eventually(t, nodeTimeout+slack, "all servers know both", func() error { return is(len(r.readers(i)) == 2) })
			oom.begin(r, r.Server(i))
			defer oom.end(r, r.Server(i))
		}
		renewals(t, a, 4)
		require.True(t, short.Valid())
		_, err = b.TryRLock(bg, "b") // not a, which renews often: see awaitReleases
		require.ErrorContains(t, err, "OOM")
		require.NoError(t, short.Unlock(bg))
		require.NoError(t, long.Unlock(bg))
		eventually(t, slack, "released", func() error { return none(r.keys()) })
	})
}

func TestNobodyReadsWhatAnotherLibraryHolds(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		for _, i := range all {
			require.NoError(t, r.Server(i).Client().Set(bg, "a", "another's", time.Minute).Err())
		}
		p := r.pool(redlock.WithKeyPrefix(""))
		_, err := p.TryRLock(bg, "a")
		require.ErrorIs(t, err, redlock.ErrHeld)
		for _, i := range all {
			require.Equal(t, "another's", r.Server(i).Client().Get(bg, "a").Val())
			r.Server(i).Client().Del(bg, "a")
		}
	})
}
