package locktest

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestAClearedKeyspaceNeedsNoWait(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := foundingPool(t, ps)
		began := time.Now()
		l := mustTryLock(t, p, "a")
		require.Less(t, time.Since(began), 50*time.Millisecond)
		synctest.Wait()
		require.Equal(t, 5, steadies(ps))
		require.NoError(t, l.Unlock(bg))

		// Another pool finds everything done.
		lockAndUnlock(t, foundingPool(t, ps), "a")
	})
}

func TestPoolsThatStartTogetherShareAClearedKeyspace(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		ps.stagger(0, time.Millisecond)
		errs := make(chan error)
		for i := range 4 {
			p := guarded(t, ps)
			go func() {
				_, err := p.TryLock(bg, fmt.Sprint(i))
				errs <- err
			}()
		}
		for range 4 {
			require.NoError(t, <-errs)
		}
		time.Sleep(time.Second)
		require.Equal(t, 5, steadies(ps))
	})
}

// Nobody can tell new servers from those that forgot: not even old ones, and not with one of them
// away.
func TestANewKeyspaceWaitsOnceAndSaysSoFirst(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		onPeers(t, n, func(t *testing.T, ps Peers) {
			ps.flush()
			if n > 1 {
				ps[n-1].Refuse()
			}
			var log strings.Builder
			p := testPool(t, ps, WithRestartGuard(guard), WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, ErrNoQuorum)
			require.ErrorContains(t, err, "new nodes")
			require.ErrorContains(t, err, "first lock in 45")
			require.ErrorContains(t, err, "redlock init")
			began := time.Now()
			l := mustLock(t, p)
			require.InDelta(t, 46, time.Since(began).Seconds(), 1, "guard, failover and drift, once")
			require.NoError(t, l.Unlock(bg))
			require.NoError(t, p.Close())
			lines := strings.Split(log.String(), "\n")
			told := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, "new nodes") })
			vote := slices.IndexFunc(lines, func(l string) bool { return strings.Contains(l, "vote_lost") })
			require.GreaterOrEqual(t, told, 0)
			require.Less(t, told, vote, log.String())
		})
	}
}

func TestARestartedNodeHasNoVoteUntilTheGuardIsOver(t *testing.T) {
	for name, keeping := range map[string]bool{"empty": false, "with its data": true} {
		runOnPeers(t, name, 5, func(t *testing.T, ps Peers) {
			p := guarded(t, ps)
			rival := guarded(t, ps)
			lockAndUnlock(t, p, "a")
			lockAndUnlock(t, rival, "a")
			ps[2].Reboot(keeping)
			want := []bool{true, true, false, true, true}
			require.Equal(t, want, grants(t, p, ps, "b"), "the first batch after the restart")
			ps[2].Do(func() { ps[2].Clock = time.Hour }) // its clock does not count
			for range 10 {
				time.Sleep(guard / 11)
				require.Equal(t, want, grants(t, p, ps, "b"))
				require.Equal(t, want, grants(t, rival, ps, "b"))
			}
			_, err := testPool(t, ps[2:3], WithRestartGuard(guard)).TryLock(bg, "b")
			require.Error(t, err)
			time.Sleep(5 * time.Second)
			require.Equal(t, 5, steadies(ps))
			require.Equal(t, []bool{true, true, true, true, true}, grants(t, p, ps, "b"))
			require.Equal(t, []bool{true, true, true, true, true}, grants(t, rival, ps, "b"))
		})
	}
}

// A holds 1, 2 and 3; node 3 forgets; B asks 3, 4 and 5.
func TestANodeThatForgotDoesNotLetARivalIn(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p, rival := guarded(t, ps, WithLease(20*time.Second)), guarded(t, ps, WithLease(20*time.Second))
		lockAndUnlock(t, p, "warm")
		lockAndUnlock(t, rival, "warm")
		time.Sleep(time.Second)
		ps[3:].fail("acquire", "OOM")
		l := mustLock(t, p)
		synctest.Wait() // until nodes 4 and 5 have refused too
		ps[3:].fail("acquire", "")
		ps[2].Reboot(false)
		_, err := rival.TryLock(bg, "a")
		require.Error(t, err)
		require.Contains(t, fmt.Sprint(scenario.NodeReasons(t, err)), "no vote for ")
		require.True(t, l.Valid())
	})
}

func TestAFlushOfAMajorityIsNotAFirstUse(t *testing.T) {
	for _, n := range []int{2, 5} { // without a roster, and with one
		onPeers(t, n, func(t *testing.T, ps Peers) {
			p := guarded(t, ps)
			lockAndUnlock(t, p, "a")
			ps.flush()
			_, err := p.TryLock(bg, "a")
			require.ErrorIs(t, err, ErrNoQuorum)
			_, err = guarded(t, ps).TryLock(bg, "a")
			require.ErrorIs(t, err, ErrNoQuorum)
			require.ErrorContains(t, err, "first lock in 30.3")
			require.Zero(t, steadies(ps))
			time.Sleep(guardOver + time.Second)
			require.Equal(t, n, steadies(ps))
		})
	}
}

func TestAFlushUnderALeaseKeepsRivalsOutForAGuard(t *testing.T) {
	inBubbles(t, map[string]int{"a majority": 3, "all": 5}, func(t *testing.T, _ string, flushed int) {
		ps := NewPeers(t, 5)
		p, rival := guarded(t, ps), guarded(t, ps)
		warm(t, p)
		warm(t, rival)
		l := mustLock(t, p, WithLease(guard)) // a lock that is renewed would outlast the wait
		synctest.Wait()
		began := time.Now()
		ps[:flushed].flush()
		_, err := rival.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		require.ErrorContains(t, err, "no vote for ")
		newcomer := guarded(t, ps)
		requireNoQuorum(t, newcomer, "a")
		_, err = lockWithin(newcomer, 2*guard)
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(began), guard)
		require.False(t, l.Valid())
	})
}

// A on 1 and 2, with 3 refilled; 4 and 5 unreachable for A. The refilled node must not keep A
// alive.
func TestARefilledNodeThatIsNotSteadyKeepsNoLockAlive(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps, WithTTL(9*time.Second))
		l := mustLock(t, p)
		time.Sleep(time.Second)
		ps[2].Refuse()
		time.Sleep(9 * time.Second) // past its last confirmation
		ps[3:].refuse()
		ps[2].Reboot(false)
		ps[2].Accept()
		time.Sleep(5 * time.Second)
		require.Equal(t, l.Token(), ps[2].Owner("lock:a"), "it is refilled")
		<-l.Lost()
		scenario.RequireLost(t, l.Err(), LossSilence)
		require.ErrorContains(t, l.Err(), "no vote for another")
		time.Sleep(5 * time.Second)
		require.Zero(t, leftovers(ps[:3]))
	})
}

func TestARollingRestartSlowerThanTheGuardLosesNothing(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p, rival := guarded(t, ps), guarded(t, ps)
		l := mustLock(t, p)
		for _, x := range ps {
			x.Reboot(false)
			time.Sleep(guardOver + 11*time.Second)
			requireHeld(t, rival, "a")
		}
		require.True(t, l.Valid())
		require.Equal(t, 2, l.Margin())
		fence := l.Fence()
		require.NoError(t, l.Unlock(bg))
		next := mustLock(t, rival)
		require.Greater(t, next.Fence(), fence)
	})
}

// The node comes back with a snapshot in which a released lock is held, a held one is missing, and
// its marker is old.
func TestAnOldSnapshotIsSeenByItsMarker(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		old := mustLock(t, p)
		time.Sleep(time.Second)
		keys, fields := ps[0].Snapshot()
		require.NoError(t, old.Unlock(bg))
		next := mustLock(t, p)
		require.Greater(t, next.Fence(), old.Fence())
		ps[0].Reboot(false)
		ps[0].Do(func() { ps[0].Keys, ps[0].Fields = keys, fields })
		require.Equal(t, []bool{false, true, true, true, true}, grants(t, p, ps, "b"))
		require.NoError(t, next.Unlock(bg))
		time.Sleep(guardOver + 2*time.Second)
		require.Equal(t, 5, steadies(ps))
		require.GreaterOrEqual(t, counter(ps[0], "a"), next.Fence(), "healed with the others' counters")
		require.Empty(t, ps[0].Owner("lock:a"), "the revived key died by its TTL")
	})
}

func TestANodeIsHealedWithTheHighestCountersOfAMajority(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		lockAndUnlock(t, p, "a")
		ps[0].Reboot(false)
		time.Sleep(guard)
		high := uint64(time.Now().Add(time.Hour).UnixMicro())
		for i, x := range ps[1:4] { // now, and not when the node was lost
			setCounter(x, "a", high+uint64(i))
		}
		time.Sleep(guardOver - guard + 2*time.Second)
		require.Equal(t, 5, steadies(ps))
		require.GreaterOrEqual(t, counter(ps[0], "a"), high+1, "any three of the four others include one of these")
	})
}

// A restart while the nonce is watched begins the guard anew.
func TestAnotherRestartBeginsTheGuardAnew(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		lockAndUnlock(t, p, "a")
		ps[0].Reboot(false)
		time.Sleep(guard - time.Second)
		for _, again := range []func(){func() { ps[0].Reboot(true) }, ps[0].Flush} {
			again()
			time.Sleep(guard - time.Second)
			require.Equal(t, []bool{false, true, true, true, true}, grants(t, p, ps, "b"))
		}
		time.Sleep(4 * time.Second)
		require.Equal(t, []bool{true, true, true, true, true}, grants(t, p, ps, "b"))
	})
}

func TestWithoutAGuardNoMarkerIsLookedAt(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps, WithRestartGuard(0))
		lockAndUnlock(t, p, "a")
		time.Sleep(time.Minute)
		synctest.Wait()
		for _, x := range ps {
			require.Zero(t, x.Count("hget")+x.Count("mark"))
			var dials int
			x.Do(func() { dials = x.Dials })
			require.LessOrEqual(t, x.Count("info"), dials+6, "once for each connection, and every 10 s to count its replicas")
		}
		for _, n := range p.Stats().Nodes {
			require.True(t, n.Votes)
		}
		ps[0].Reboot(false)
		require.Equal(t, []bool{true, true, true}, grants(t, p, ps, "a"))
	})
}

// What looks after markers must not cost the hot path anything.
func TestASteadyNodeIsRarelyLookedAt(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		before := ps[0].Count("hget")
		for range 600 {
			lockAndUnlock(t, p, "a")
			time.Sleep(100 * time.Millisecond)
		}
		require.LessOrEqual(t, ps[0].Count("hget")-before, 3*(7+6)+12, "an inspection and a lookup every ten seconds, and the roster every five")
	})
}
