package locktest

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

var nodeCounts = map[string]int{"one node": 1, "three nodes": 3}

func TestWithBestEffortOneOfManyAdoptersWins(t *testing.T) {
	kinds := map[string]LockOption{"renewed": nil, "lease": WithLease(5 * time.Minute), "permit": WithPermits(1)}
	inBubbles(t, nodeCounts, func(t *testing.T, _ string, n int) {
		ps := blankPeers(t, n)
		giver := bestEffortPool(t, ps)
		adopters := []*Pool{giver, bestEffortPool(t, ps), bestEffortPool(t, ps)}
		for kind, option := range kinds {
			l := mustAcquire(t, giver, kind, option)
			text := mustHandOff(t, l, 2*time.Minute)
			time.Sleep(90 * time.Second) // longer than a TTL, and than an idle pool stays connected
			require.ErrorIs(t, unlocked(giver.TryLock(bg, kind, option)), ErrHeld, kind)

			won, failed := make(chan *Lock, len(adopters)), make(chan error, len(adopters))
			var calls sync.WaitGroup
			for _, p := range adopters {
				calls.Go(func() {
					if adopted, err := p.Adopt(bg, text, option); err != nil {
						failed <- err
					} else {
						won <- adopted
					}
				})
			}
			calls.Wait()
			require.Len(t, won, 1, kind)
			for range len(failed) {
				require.ErrorIs(t, <-failed, ErrHandoffSpent, kind)
			}
			adopted := <-won
			require.Greater(t, adopted.Fence(), l.Fence(), kind)
			require.Equal(t, l.Permits(), adopted.Permits(), kind)
			time.Sleep(3 * time.Minute)
			require.NoError(t, adopted.Unlock(bg), kind)
			require.ErrorIs(t, unlocked(giver.Adopt(bg, text)), ErrHandoffSpent, kind)
			synctest.Wait()
			require.Zero(t, leftovers(ps), kind)
		}
	})
}

// handOffLeaseAndExit returns the string of a best-effort lease of five minutes on "r", and the
// lease's fencing token.
func handOffLeaseAndExit(t *testing.T, ps Peers, limit time.Duration) (text string, fence uint64) {
	giver := bestEffortPool(t, ps)
	warm(t, giver)
	l := mustAcquire(t, giver, "r", WithLease(5*time.Minute))
	text = mustHandOff(t, l, limit)
	require.NoError(t, giver.Close())
	return text, l.Fence()
}

func TestTheStringOfABestEffortLeaseOutlivesItsPoolUntilItsLimit(t *testing.T) {
	type row struct{ limit, lasts time.Duration }
	inBubbles(t, map[string]row{
		"the limit": {limit: 2 * time.Minute, lasts: 2 * time.Minute},
		"the lease": {limit: time.Hour, lasts: 5 * time.Minute},
	}, func(t *testing.T, _ string, r row) {
		ps := blankPeers(t, 1)
		worker := bestEffortPool(t, ps)
		text, _ := handOffLeaseAndExit(t, ps, r.limit)
		time.Sleep(r.lasts - 5*time.Second)
		require.NoError(t, unlocked(worker.Adopt(bg, text)))

		text, _ = handOffLeaseAndExit(t, ps, r.limit)
		time.Sleep(r.lasts + time.Second)
		require.ErrorIs(t, unlocked(worker.Adopt(bg, text)), ErrHandoffSpent)
		require.NoError(t, unlocked(worker.TryLock(bg, "r")))
	})
}

func TestWithBestEffortAServerThatLosesItsDataSpendsTheString(t *testing.T) {
	inBubbles(t, map[string]func(Peers){
		"a flush":   Peers.flush,
		"a restart": func(ps Peers) { ps[0].Reboot(false) },
	}, func(t *testing.T, _ string, forget func(Peers)) {
		ps := blankPeers(t, 1)
		giver, worker := bestEffortPool(t, ps), bestEffortPool(t, ps)
		text := mustHandOff(t, mustLock(t, giver), time.Hour)
		forget(ps)
		time.Sleep(defaultTTL) // the giver's renewals must not bring the keys back
		require.ErrorIs(t, unlocked(worker.Adopt(bg, text)), ErrHandoffSpent)
		require.Zero(t, giver.Stats().Held)
		require.Zero(t, leftovers(ps))
	})
}

func TestABestEffortNodeThatMissesAnAdoptionLosesTheOldKeysWhenItIsBack(t *testing.T) {
	type row struct {
		adoptWith LockOption
		away      time.Duration
	}
	inBubbles(t, map[string]row{
		"the same lease":  {adoptWith: WithLease(5 * time.Minute), away: 4 * time.Minute},
		"the default TTL": {away: 20 * time.Second},
	}, func(t *testing.T, _ string, r row) {
		ps := blankPeers(t, 3)
		text, _ := handOffLeaseAndExit(t, ps, time.Hour)
		ps[2].Refuse()
		worker := busy(t, bestEffortPool(t, ps))
		require.NoError(t, unlocked(worker.Adopt(bg, text, r.adoptWith)))
		time.Sleep(r.away)
		ps[2].Accept()
		time.Sleep(5 * time.Second)
		ps[0].Refuse()
		require.NoError(t, unlocked(worker.TryLock(bg, "r")), "the node has kept the keys of the handoff")
		ps[0].Accept()
	})
}

func TestAPoolWithTheGuardAdoptsABestEffortStringOnlyAfterTheRestartDelay(t *testing.T) {
	inBubbles(t, nodeCounts, func(t *testing.T, _ string, n int) {
		ps := blankPeers(t, n)
		text, fence := handOffLeaseAndExit(t, ps, time.Hour)
		forgetful := foundingPool(t, ps, WithLogger(nil))
		require.ErrorIs(t, unlocked(forgetful.Adopt(bg, text)), ErrSettings)
		require.NoError(t, forgetful.Close())

		p, began := guarded(t, ps, WithLogger(nil)), time.Now()
		require.ErrorIs(t, unlocked(p.Adopt(bg, text)), ErrNoQuorum)
		require.NoError(t, p.Ready(timeout(t, 2*guard)))
		require.GreaterOrEqual(t, time.Since(began), guard)
		require.ErrorIs(t, unlocked(bestEffortPool(t, ps).Adopt(bg, text)), ErrSettings)
		l, err := p.Adopt(bg, text)
		require.NoError(t, err)
		require.Greater(t, l.Fence(), fence)
		require.NoError(t, l.Unlock(bg))
		require.ErrorIs(t, unlocked(p.Adopt(bg, text)), ErrHandoffSpent)
	})
}
