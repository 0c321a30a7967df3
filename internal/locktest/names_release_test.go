package locktest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

// misnamedPool returns a pool whose node 0 has node 1's server, while node 1's name leads nowhere.
func misnamedPool(t *testing.T, ps Peers) (*zone, *Pool) {
	z := newZone(ps)
	z.point(0, ps[1].Dial)
	z.point(1, noSuchHost)
	p := z.pool(t)
	keepLocking(t, p, time.Second)
	return z, p
}

func TestUnlockFindsAServerUnderItsNewName(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		z.point(0, ps[1].Dial)
		z.point(1, belated(ps[1].Dial))
		p := z.pool(t)
		keepLocking(t, p, time.Second)
		l := mustLock(t, p)
		z.move(0, ps[0].Dial)
		// The pool notices the cut.
		lockAndUnlock(t, p, "b")
		// Wait until the node votes and no longer, or a renewal finds the server.
		for end := time.Now().Add(time.Second); !p.Stats().Nodes[1].Votes; time.Sleep(time.Millisecond) {
			require.True(t, time.Now().Before(end), "the node has not got its server")
		}
		require.NoError(t, l.Unlock(bg))
		synctest.Wait()
		require.Empty(t, ps[1].Owner("lock:a"))
	})
}

// Node 0 has the release in its queue when it learns that its name no longer leads to node 1's
// server.
func TestAReleaseFollowsAServerThatLeavesItsNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		z.point(0, ps[1].Dial)
		z.point(1, belated(ps[1].Dial))
		p := z.pool(t)
		keepLocking(t, p, time.Second)
		l := mustLock(t, p)
		z.move(0, belated(ps[0].Dial))
		ps[2:].delay(10 * time.Millisecond) // the round ends after node 1 has got its server
		require.NoError(t, l.Unlock(bg))
		time.Sleep(time.Second)
		require.Empty(t, ps[1].Owner("lock:a"))
	})
}

// The same, but node 0 has lost its own server, too, when the release comes.
func TestAReleaseThatFailsFollowsAServerThatHasLeftItsNode(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z, p := misnamedPool(t, ps)
		l := mustLock(t, p, WithLease(20*time.Second))
		for _, to := range []target{ps[0].Dial, noSuchHost} {
			z.move(0, to)
			time.Sleep(2 * time.Second)
		}
		require.NoError(t, l.Unlock(bg))
		z.point(1, ps[1].Dial)
		time.Sleep(time.Second)
		require.Empty(t, ps[1].Owner("lock:a"))
	})
}

// Node 0 cannot reach any server again, and node 1 gets the one that has missed a release.
func TestPendingReleasesLeaveANodeThatStaysDown(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z, p := misnamedPool(t, ps)
		l := mustLock(t, p, WithLease(20*time.Second))
		z.move(0, noSuchHost)
		require.NoError(t, l.Unlock(bg))
		z.point(1, ps[1].Dial)
		time.Sleep(2 * time.Second)
		require.Zero(t, leftovers(ps))
	})
}

// Node 0's own server answers a renewal that node 1 was too late for. So only the acquire has
// reached node 1's server.
func TestARenewalDoesNotMakeALockForgetAServer(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		z.point(0, ps[1].Dial)
		z.point(1, belated(ps[1].Dial))
		p := z.pool(t)
		keepLocking(t, p, time.Second)
		l := mustLock(t, p)
		time.Sleep(defaultNodeTimeout / 2) // between two probes of node 1
		z.move(0, belated(ps[0].Dial))
		_ = l.Extend(bg)
		time.Sleep(10 * time.Millisecond)
		require.NotEmpty(t, ps[1].Owner("lock:a"))
		_ = l.Unlock(bg)
		time.Sleep(time.Second)
		require.Empty(t, ps[1].Owner("lock:a"), "left behind")
	})
}

// Two names are corrected one after the other, with a renewal between.
func TestALockRemembersAServerThatHasNoNodeForAMoment(t *testing.T) {
	type correction struct {
		opts    []Option
		waits   bool // the right server has no vote yet
		unlocks bool // before the second name is corrected
		swapped bool // node 1 has had node 0's server
	}
	inBubbles(t, map[string]correction{
		"the right server votes": {},
		"the right server waits": {waits: true},
		"without a guard":        {opts: []Option{WithRestartGuard(0)}},
		"Unlock comes first":     {unlocks: true},
		"the names were swapped": {unlocks: true, swapped: true},
	}, func(t *testing.T, _ string, c correction) {
		ps := NewPeers(t, 3)
		z := newZone(ps)
		z.point(0, ps[1].Dial)
		z.point(1, noSuchHost)
		if c.swapped {
			z.point(1, ps[0].Dial)
		}
		p := z.pool(t, c.opts...)
		keepLocking(t, p, time.Second)
		l := mustLock(t, p)
		if c.swapped {
			z.move(1, noSuchHost)
			keepLocking(t, p, 10*time.Millisecond) // it notices the cut
			time.Sleep(time.Second)
		}
		if c.waits {
			ps[:1].startWaiting()
		}
		z.move(0, ps[0].Dial)
		_ = unlocked(p.TryLock(bg, "b")) // it notices the cut
		_ = l.Extend(bg)
		time.Sleep(10 * time.Millisecond)
		if c.unlocks {
			_ = l.Unlock(bg)
		}
		require.NotEmpty(t, ps[1].Owner("lock:a"))
		z.point(1, ps[1].Dial)
		time.Sleep(defaultNodeTimeout + 10*time.Millisecond)
		_ = l.Unlock(bg)
		time.Sleep(3 * time.Second)
		require.Empty(t, ps[1].Owner("lock:a"), "left behind")
	})
}

func TestARestartGivesADeadNodeNothingToRelease(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		p, l := lockThroughARestart(t, ps, 4)
		synctest.Wait()
		require.NoError(t, l.Unlock(bg))
		require.NoError(t, p.Close())
	})
}

// It denies a renewal, as one of two keys is another's, and still has the other key.
func TestARenamedServerThatDeniesStillGetsTheRelease(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		z.point(0, ps[1].Dial)
		z.point(1, belated(ps[1].Dial))
		p := z.pool(t)
		keepLocking(t, p, time.Second)
		l, err := p.MultiLock(bg, []string{"a", "b"})
		require.NoError(t, err)
		z.move(0, ps[0].Dial)
		lockAndUnlock(t, p, "c") // it notices the cut
		time.Sleep(100 * time.Millisecond)
		ps[1:2].setFor("lock:b", "another", time.Minute)
		require.NoError(t, l.Extend(bg))
		time.Sleep(10 * time.Millisecond)
		require.NotEmpty(t, ps[1].Owner("lock:a"))
		require.NoError(t, l.Unlock(bg))
		time.Sleep(time.Second)
		require.Empty(t, ps[1].Owner("lock:a"), "left behind")
	})
}

// The server misses a release, and then another node's name gets to it first.
func TestPendingReleasesFollowAServerToAnotherNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		p := z.pool(t)
		warm(t, p)
		l := mustLock(t, p, WithLease(time.Hour))
		z.move(0, noSuchHost)
		require.NoError(t, l.Unlock(bg))
		time.Sleep(time.Second)
		z.move(1, ps[0].Dial)
		time.Sleep(2 * time.Second)
		z.point(0, ps[0].Dial)
		time.Sleep(2 * time.Second)
		require.Empty(t, ps[0].Owner("lock:a"))
		require.Zero(t, p.Stats().Nodes[0].UndoPending)
	})
}

// Node 0 has node 1's server, which applies an acquire too late. Then the names are repaired, in
// either order.
func TestPendingReleasesStayWithAServerThatItsNodeHasLeft(t *testing.T) {
	for _, other := range []string{"shared", "swapped", "dead"} {
		for _, order := range [][]int{{0, 1}, {1, 0}} {
			runOnPeers(t, fmt.Sprint(other, order), 3, func(t *testing.T, ps Peers) {
				z := newZone(ps)
				z.point(0, ps[1].Dial)
				z.point(1, map[string]target{"shared": belated(ps[1].Dial), "swapped": ps[0].Dial, "dead": noSuchHost}[other])
				p := z.pool(t)
				keepLocking(t, p, time.Second)
				z.point(0, noSuchHost)
				z.point(1, noSuchHost)
				time.Sleep(10 * time.Millisecond) // a dial may be under way
				ps[:2].delay(300 * time.Millisecond)
				time.AfterFunc(100*time.Millisecond, ps[:2].cut)
				requireNoQuorum(t, p, "a")
				time.Sleep(time.Second)
				require.NotEmpty(t, ps[1].Owner("lock:a"))
				ps.delay(0)
				for _, i := range order {
					z.point(i, ps[i].Dial)
					time.Sleep(time.Second)
				}
				require.Zero(t, leftovers(ps), "a key stays on the server that its node has left")
			})
		}
	}
}

// The same, but the other nodes grant a lease, which is released only after the repair. Node 0 may
// stay down.
func TestALaterReleaseReachesAServerThatItsNodeHasLeft(t *testing.T) {
	for _, repaired := range [][]int{{0, 1}, {1}} {
		runOnPeers(t, fmt.Sprint(repaired), 5, func(t *testing.T, ps Peers) {
			z, p := misnamedPool(t, ps)
			z.point(0, noSuchHost)
			ps[1:2].delay(300 * time.Millisecond)
			l := mustLock(t, p, WithLease(20*time.Second))
			time.Sleep(time.Second)
			require.Equal(t, l.Token(), ps[1].Owner("lock:a"))
			ps.delay(0)
			for _, i := range repaired {
				z.point(i, ps[i].Dial)
			}
			time.Sleep(5 * time.Second)
			require.NoError(t, l.Unlock(bg))
			time.Sleep(time.Second)
			require.Zero(t, leftovers(ps), "a key stays on the server that its node has left")
		})
	}
}

// Node 1 has once reached node 0's server. So it gets that server when node 0 loses it, but it
// never connects again.
func TestPendingReleasesDoNotGoToANodeThatCannotConnect(t *testing.T) {
	// The phase is that of node 1's dials.
	for phase := time.Duration(0); phase < defaultNodeTimeout; phase += defaultNodeTimeout / 8 {
		runOnPeers(t, fmt.Sprint(phase), 5, func(t *testing.T, ps Peers) {
			z := newZone(ps)
			z.point(1, belated(ps[0].Dial))
			p := z.pool(t)
			keepLocking(t, p, time.Second)
			l := mustLock(t, p, WithLease(20*time.Second))
			z.point(1, hanging)
			time.Sleep(phase)
			z.move(0, noSuchHost)
			require.NoError(t, l.Unlock(bg))
			time.Sleep(40 * time.Millisecond) // node 0 gives up
			z.point(0, ps[0].Dial)
			time.Sleep(10 * time.Second)
			require.Zero(t, leftovers(ps), "a key stays on a server that its node has again")
		})
	}
}

// The acquire gets no answer under the wrong name. Then the server goes to its own node, and the
// other node to its own server.
func TestAReleaseFollowsAnAcquireThatGotNoAnswer(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z, p := misnamedPool(t, ps)
		ps[1:2].lag(time.Second)
		z.point(0, noSuchHost)
		l := mustLock(t, p, WithLease(20*time.Second))
		time.Sleep(time.Second)
		ps.lag(0)
		z.point(0, ps[1].Dial) // for long enough to end the doubt about that request
		time.Sleep(5 * time.Second)
		z.move(0, ps[0].Dial)
		z.point(1, ps[1].Dial)
		time.Sleep(2 * time.Second)
		require.Equal(t, l.Token(), ps[1].Owner("lock:a"))
		require.NoError(t, l.Unlock(bg))
		time.Sleep(time.Second)
		require.Zero(t, leftovers(ps), "a key stays on a server that never answered")
	})
}

// Node 0 loses its server after that has run the release. Node 1 then reaches it with the same
// release.
func TestAReleaseThatReachesAServerUnderTwoNamesShowsNoLoss(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		p := z.pool(t)
		warm(t, p)
		l := mustLock(t, p)
		time.Sleep(time.Second)
		ps[3:].del("lock:a")
		z.point(0, noSuchHost)
		z.move(1, delayed(100*time.Millisecond, ps[0].Dial))
		lockAndUnlock(t, p, "b") // node 1 notices the cut
		time.Sleep(time.Millisecond)
		ps[:1].dropReply("release")
		require.NoError(t, l.Unlock(bg), "a majority had the key")
	})
}

// Node 1 has never been asked, but has got the server that node 0 had.
func TestANodeThatGetsAServerWithTheKeyShowsNoLoss(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z, p := misnamedPool(t, ps)
		l := mustLock(t, p)
		time.Sleep(time.Second)
		z.move(0, ps[0].Dial)
		z.point(1, ps[1].Dial)
		time.Sleep(2 * time.Second)
		require.NoError(t, l.Unlock(bg), "a majority had the key")
	})
}

// Node 0's name leads to node 1's server, so nobody reaches its own.
func TestStatsAndCloseCountWhatAMisnamedServerIsOwed(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		p := z.pool(t)
		warm(t, p)
		z.move(1, noSuchHost)
		time.Sleep(2 * time.Second)
		short, long := mustAcquire(t, p, "b", WithLease(5*time.Second)), mustLock(t, p)
		time.Sleep(time.Second)
		z.move(0, ps[1].Dial)
		time.Sleep(2 * time.Second)
		require.NoError(t, short.Unlock(bg))
		synctest.Wait()
		ps[3:].refuse() // with the misnamed server, they keep a majority of the keys
		_ = long.Unlock(bg)
		time.Sleep(time.Second)
		require.Equal(t, 2, p.Stats().Nodes[0].UndoPending)
		time.Sleep(10 * time.Second)
		require.Equal(t, 3, leftovers(ps))
		require.ErrorContains(t, p.Close(), "1 releases unconfirmed by a quorum")
	})
}
