package integration_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOverlappingMultiLocksAllFinish(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		retry := redlock.WithRetry(2*time.Millisecond, 50*time.Millisecond)
		pools := []*redlock.Pool{r.pool(retry), r.pool(retry), r.pool(retry)}
		rounds := 4
		if r.Provider() == servers.Embedded {
			rounds = 1 // its scripts are slow
		}
		random := func(int) [][]string {
			sets := make([][]string, rounds)
			for i := range sets {
				for range 1 + rand.IntN(4) { // in any order, with duplicates
					sets[i] = append(sets[i], fmt.Sprint("r", rand.IntN(10)))
				}
			}
			return sets
		}
		for _, err := range scenario.OverlappingMultiLocks(t, pools, random) {
			assert.NoError(ifSlow(t, err), err)
		}
	})
}

func TestMultiLockIsAllOrNothing(t *testing.T) {
	onEvery(t, func(t *testing.T, r *rig) {
		p, rival := r.warmPool(redlock.WithTTL(2*time.Second)), r.warmPool()
		b := mustAcquire(t, rival, "b")
		r.owned(b, 5, nodeTimeout)
		before := r.sets(0)
		_, err := p.TryMultiLock(bg, []string{"c", "a", "b", "c"})
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, `: "b"`)
		throughout(t, nodeTimeout, func() error {
			for i := range r.Len() {
				if n := r.Server(i).Client().Exists(bg, "lock:a", "lock:c").Val(); n != 0 {
					return fmt.Errorf("%d keys on server %d", n, i)
				}
			}
			return nil
		})
		require.Equal(t, before, r.sets(0), "not even for a moment")
		require.Equal(t, 5, r.owners("lock:b", b.Token()))
		require.NoError(t, b.Unlock(bg))

		l, err := p.MultiLock(bg, []string{"c", "a", "b", "c"})
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "c"}, l.Resources())
		eventually(t, nodeTimeout, "on all", func() error {
			return is(r.owners("lock:a", l.Token())+r.owners("lock:b", l.Token())+r.owners("lock:c", l.Token()) == 15)
		})
		for _, name := range []string{"a", "b", "c"} {
			_, err := rival.TryLock(bg, name)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		renewals(t, p, 1)

		// If one key is missing on a majority, all of them are lost.
		r.del("lock:b", majority...)
		eventually(t, time.Second, "lost", func() error { return is(!l.Valid()) })
		scenario.RequireLost(t, l.Err(), redlock.LossTaken)
		scenario.RequireLost(t, l.Unlock(bg), redlock.LossTaken)
		r.gone()
	})
}
