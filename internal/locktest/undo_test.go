package locktest

import (
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestAFailedRoundOfAFrozenMajorityLeavesNothing(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		const ttl = 4 * time.Second
		p := warmPool(t, ps, WithTTL(ttl))
		ps[:3].freeze()
		start := time.Now()
		requireNoQuorum(t, p, "a")
		require.Equal(t, ttl/4, time.Since(start))

		time.Sleep(ttl + ttl/2)
		ps[:3].thaw()
		time.Sleep(3 * time.Second)
		require.Zero(t, leftovers(ps))
	})
}

func TestARequestThatLandsLateIsUndone(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, impatient)
		ps[:3].delay(300 * time.Millisecond) // past the node timeout, before the latest second
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrNoQuorum)
		time.Sleep(100 * time.Millisecond)
		require.NotZero(t, leftovers(ps), "it did land")
		ps[:3].delay(0)
		time.Sleep(250*time.Millisecond + 3*time.Second)
		require.Zero(t, leftovers(ps))
		require.Zero(t, undoPending(p))
	})
}

func TestARequestThatLandsAfterItsReleaseIsUndoneWithinASecond(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps, impatient)
		ps.delay(600 * time.Millisecond)
		// The server has the acquire, and loses the release that follows it on that connection.
		time.AfterFunc(time.Millisecond, ps[0].Vanish)
		requireNoQuorum(t, p, "a")
		synctest.Wait()
		ps.cut()
		ps.delay(0)
		time.Sleep(300 * time.Millisecond)
		require.Equal(t, 2, ps[0].Count("release"), "of the warm-up, and on the new connection")
		require.Zero(t, leftovers(ps), "the acquire has landed before its release")
		time.Sleep(100 * time.Millisecond)
		token := ps[0].Owner("lock:a")
		require.NotEmpty(t, token)
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps))

		// Set the key, as a copy of the request does that was delayed for longer.
		ps.set("lock:a", peer.Value{S: token})
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps))
	})
}

func TestARequestThatLandsAfterItsSecondWritesNothing(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		p := warmPool(t, ps)
		ps[0].Freeze()
		requireNoQuorum(t, p, "a")
		_ = p.Close() // nobody is left to undo anything
		time.Sleep(4 * time.Second)
		ps[0].Thaw()
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestALostReplyToTheReleaseIsAskedAgain(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		l := mustLock(t, p)
		synctest.Wait()
		ps.dropReply("release")
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, l.Unlock(bg))
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestALoserLeavesNothingOnASlowThirdNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		ps[:2].set("lock:a", peer.Value{S: "another's"})
		p := testPool(t, ps)
		_, _ = p.TryLock(bg, "b") // connects
		synctest.Wait()
		ps[2].Do(func() { ps[2].Delay = 100 * time.Millisecond })
		start := time.Now()
		_, err := p.TryLock(bg, "a")
		require.ErrorIs(t, err, ErrHeld)
		require.Less(t, time.Since(start), 100*time.Millisecond)
		require.Contains(t, err.Error(), "without expiry")
		time.Sleep(300 * time.Millisecond)
		require.Empty(t, ps[2].Owner("lock:a"))
		require.Equal(t, "another's", ps[0].Owner("lock:a"))
	})
}

func TestUnlockIsBoundedAndFinishedLater(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		start := time.Now()
		scenario.UnlockDuringOutage(t, fakeServers{t, ps}, testPool(t, ps, impatient), ps.freeze, func() {
			require.Equal(t, 250*time.Millisecond, time.Since(start))
			time.Sleep(5 * time.Second)
			ps.thaw()
			time.Sleep(time.Second)
			require.Zero(t, leftovers(ps))
		})
	})
}

func TestUnlockWithADeadCtx(t *testing.T) { runScenario(t, scenario.UnlockWithCanceledContext) }

// An Extend refills a node that has no vote; what is asked of it later, and refused, does not take
// the key away.
func TestALeaseIsReleasedOnANodeThatHasNoVote(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := guarded(t, ps)
		warm(t, p)
		ps[0].Reboot(true)
		lockAndUnlock(t, p, "b") // has it connected again
		synctest.Wait()
		l := mustLock(t, p, WithLease(20*time.Second))
		require.NoError(t, l.Extend(bg))
		synctest.Wait()
		require.Equal(t, l.Token(), ps[0].Owner("lock:a"), "it is refilled")
		time.Sleep(time.Second)
		require.NoError(t, l.Unlock(bg))
		synctest.Wait()
		require.Zero(t, leftovers(ps))
	})
}

func TestOneOfTwoKeysThatIsAnothersLeavesNotTheFirst(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		l, err := p.MultiLock(bg, []string{"a", "b"})
		require.NoError(t, err)
		synctest.Wait()
		ps[0].Do(func() { ps[0].Keys["lock:b"] = peer.Value{S: "another's"} })
		require.NoError(t, l.Extend(bg))
		synctest.Wait()
		require.NoError(t, l.Unlock(bg))
		synctest.Wait()
		require.Equal(t, 1, leftovers(ps))
		require.Equal(t, "another's", ps[0].Owner("lock:b"))
	})
}

func TestAnAcquireStillQueuedAtUnlockIsDropped(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		p := testPool(t, ps)
		warmOthers(t, p)
		ps[2].Do(func() { ps[2].Delay = 100 * time.Millisecond })
		require.NoError(t, occupyNodes(p)) // keeps the slow node busy
		synctest.Wait()
		lockAndUnlock(t, p, "a")
		time.Sleep(time.Second)
		require.Empty(t, ps[2].Owner("lock:a"), "written after Unlock")
	})
}
