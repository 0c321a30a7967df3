package locktest

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// One look that a busy server refuses says nothing about its memory.
func TestABusyMomentDoesNotBeginTheGuardAnew(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		lockAndUnlock(t, p, "a")
		ps[0].Reboot(false)
		time.Sleep(guard - 2*time.Second)
		ps[0].Do(func() {
			ps[0].Errs["info"] = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
		})
		time.Sleep(1500 * time.Millisecond)
		ps[0].Do(func() { ps[0].Errs["info"] = "" })
		time.Sleep(5 * time.Second)
		require.Equal(t, 5, steadies(ps))
	})
}

// One node forgets; the client that would heal it is cut off from the others at that moment (they
// are all alive and steady).
func TestAClientThatIsCutOffHealsNobody(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		lockAndUnlock(t, p, "warm")
		high := uint64(time.Now().Add(time.Hour).UnixMicro()) // a client whose proposals were ahead
		for _, x := range ps[:3] {
			setCounter(x, "a", high)
		}
		ps[3:].fail("acquire", "OOM")
		l := mustLock(t, p)
		synctest.Wait() // until nodes 4 and 5 have refused too
		fence := l.Fence()
		require.Equal(t, high+1, fence)
		require.NoError(t, l.Unlock(bg))
		ps[3:].fail("acquire", "")
		ps[0].Reboot(false)
		time.Sleep(guard - time.Second)
		ps[1:].refuse()
		time.Sleep(3 * time.Second)
		require.NoError(t, p.Close())
		ps[3:].accept()
		require.Equal(t, 4, steadies(ps), "it cannot read the counters of a majority")
		ps[1:3].accept()
		rival := guarded(t, ps)
		next := mustLock(t, rival)
		require.Greater(t, next.Fence(), fence)
	})
}

// A test's option that was left in one service.
func TestAPoolWithoutAGuardIsRefusedWhereOthersHaveOne(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps, WithLease(20*time.Second))
		lockAndUnlock(t, p, "warm")
		ps[3:].fail("acquire", "OOM")
		l := mustLock(t, p)
		synctest.Wait() // until nodes 4 and 5 have refused too
		ps[3:].fail("acquire", "")
		ps[2].Reboot(false)
		_, err := testPool(t, ps, WithRestartGuard(0)).TryLock(bg, "a")
		require.True(t, l.Valid())
		require.ErrorContains(t, err, "its clients have WithRestartGuard(30s), this pool WithBestEffort")
	})
}

// A node that waits for the counters of a slow one is not looked at without a pause.
func TestANodeThatIsHealedIsNotAskedWithoutEnd(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		ps.delay(100 * time.Microsecond)
		p := guarded(t, ps)
		l := mustLock(t, p)
		ps[4].Refuse()
		ps[0].Reboot(false)
		time.Sleep(guardOver - 100*time.Millisecond)
		ps[3].Do(func() { ps[3].Delay = 200 * time.Millisecond })
		before := ps[0].Count("info")
		time.Sleep(600 * time.Millisecond)
		require.True(t, l.Valid())
		require.Less(t, ps[0].Count("info")-before, 20)
	})
}

// A server whose compare-and-set never agrees with what it shows: a proxy that reads from a stale
// copy.
func TestAMarkerThatNeverTakesIsTriedSlowly(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		ps.delay(time.Millisecond)
		p := guarded(t, ps)
		lockAndUnlock(t, p, "a")
		ps[0].Do(func() { ps[0].Raw["mark"] = "$3\r\nold\r\n" })
		ps[0].Reboot(true)
		tries := func() int { return ps[0].Count("mark") + ps[0].Count("info") }
		before := tries()
		for range 100 {
			lockAndUnlock(t, p, "a")
			time.Sleep(100 * time.Millisecond)
		}
		require.Less(t, tries()-before, 60)
	})
}

// A node that cannot take its marker votes for nobody, and is asked about once a second.
func TestAMarkerThatIsRefusedCostsOneConnectionASecond(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		warm(t, p)
		ps[0].Do(func() { ps[0].Errs["mark"] = "OOM command not allowed when used memory > 'maxmemory'." })
		ps[0].Reboot(true)
		ps[0].Do(func() { delete(ps[0].Fields, "marker") })
		for range 100 {
			l := mustLock(t, p)
			time.Sleep(100 * time.Millisecond)
			require.NotEqual(t, l.Token(), ps[0].Owner("lock:a"), "it has no vote")
			require.NoError(t, l.Unlock(bg))
		}
		synctest.Wait() // a look may be under way
		s := p.Stats().Nodes[0]
		require.False(t, s.Votes)
		require.Contains(t, s.NoVote, "OOM")
		require.LessOrEqual(t, s.Reconnects, uint64(15), "%+v", s)
	})
}
