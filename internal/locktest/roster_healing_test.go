package locktest

import (
	"fmt"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

func TestShortLivedClientsSeatANewServer(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps = replaced(t, ps)
		ps.delay(20 * time.Millisecond)
		for range 2 {
			require.NoError(t, oneShot(testPool(t, ps)))
			time.Sleep(time.Minute)
		}
		ps[0].Refuse()
		require.NoError(t, oneShot(testPool(t, ps)))
	})
}

func TestARestartBesideADeadNodeHealsAndLeavesThatItsSeat(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[1].Refuse()
		ps[2].Reboot(false)
		p := testPool(t, Peers{ps[0], ps[2], ps[1]})
		warmOthers(t, p)
		time.Sleep(wait)
		_, err := p.TryLock(bg, "a")
		require.NoError(t, err, "the restart does not heal")
		ps[1].Accept()
		time.Sleep(time.Second)
		require.True(t, allVote(p), "the dead node was evicted")
	})
}

func TestAReplacedMasterDoesNotMakeItsSuccessorWaitAnew(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		p, stale := busy(t, testPool(t, replaced(t, ps))), testPool(t, ps)
		time.AfterFunc(failover-time.Second, func() { _ = oneShot(stale) })
		requireWholeWait(t, p)
	})
}

func TestAnUnreadableRosterCostsOneWait(t *testing.T) {
	for text, advice := range map[string]string{
		"garbage":               "Let nothing else write",
		"roster/1 0.0 12345678": "Let nothing else write",
		"roster/2 unknown":      "Upgrade this client",
	} {
		for _, first := range []int{0, 2} {
			runOnPeers(t, fmt.Sprint(text, " from node ", first), 3, func(t *testing.T, ps Peers) {
				require.NoError(t, warmPool(t, ps).Close())
				ps[first:].locked(func(x *peer.Faulty) { x.Fields["roster"] = text })
				var events scenario.Recorder
				p := testPool(t, ps, WithObserver(events.Observer()))
				h, err := p.Check(bg)
				require.NoError(t, err)
				require.Contains(t, h.Nodes[2].Problem, advice)
				warmOthers(t, p)
				require.Contains(t, fmt.Sprint(events.Of("warning")), advice)
				requireWholeWait(t, p)
			})
		}
	}
}

func TestAWitnessThatRefusesWritesKeepsNoServerOut(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[:1].fail("mark", "MISCONF Errors writing to the AOF file")
		ps[2].Reboot(false)
		requireWholeWait(t, busy(t, testPool(t, ps)))
		require.Less(t, ps[0].Count("mark"), 60)
	})
}

// The roster has names from both: those of the client that founded it, and those of the one that
// healed the first restart.
func TestARestartHealsBesideADeadNodeWhateverNamesTheRosterHas(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[0].Reboot(false)
		z := newZone(ps)
		first := z.pool(t)
		warm(t, first)
		time.Sleep(wait + time.Second)
		require.True(t, allVote(first))
		require.NoError(t, first.Close())

		ps[2].Refuse()
		ps[1].Reboot(false)
		_, err := lockWithin(z.pool(t), wait+time.Second)
		require.NoError(t, err, "the restart does not heal")
	})
}

func TestANewServerWithoutWitnessesAsksForTheirRepair(t *testing.T) {
	onPeers(t, 5, func(t *testing.T, old Peers) {
		require.NoError(t, oneShot(testPool(t, old)))
		ps := replaced(t, old)
		ps[:3].refuse()
		_, err := lockWithin(testPool(t, ps), 2*wait)
		require.ErrorContains(t, err, "the other nodes have to confirm it")
	})
}

// The manual promises this for a node that dies while another is being replaced.
func TestAnEmptyServerAtADeadNodesAddressEndsAStalledReplacement(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, old Peers) {
		ps := replaced(t, old)
		for _, list := range []Peers{old, ps, old} {
			require.NoError(t, oneShot(testPool(t, list)))
			time.Sleep(2 * failover)
		}
		ps[0].Refuse()
		p := testPool(t, ps)
		_, err := lockWithin(p, 2*wait)
		require.ErrorContains(t, err, "two servers contend")
		ps[0].Reboot(false)
		_, err = lockWithin(p, 2*wait)
		require.NoError(t, err)
	})
}

func TestARestartHealsBesideADeadNodeForAClientWithOtherNames(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		require.NoError(t, warmPool(t, ps).Close())
		ps[1].Refuse()
		ps[2].Reboot(false)
		_, err := lockWithin(newZone(ps).pool(t), wait+time.Second)
		require.NoError(t, err)
	})
}

func TestANameThatStraysAndReturnsHealsBesideADeadNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		p := z.pool(t)
		warm(t, p)
		ps[1].Refuse()
		z.move(2, replaced(t, ps)[2].Dial)
		time.Sleep(5 * time.Second)
		z.move(2, ps[2].Dial)
		_, err := lockWithin(p, wait+2*time.Second)
		require.NoError(t, err)
	})
}

// inUseForLong makes all servers successors of earlier runs.
func inUseForLong(t *testing.T, ps Peers) {
	p := warmPool(t, ps)
	ps.each(func(x *peer.Faulty) { x.Reboot(true) })
	time.Sleep(wait + 2*time.Second)
	require.NoError(t, oneShot(p))
}

func TestAnInterruptedInitCostsOneWait(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		ps[0].Fields["marker"] = string(protocol.Clearing(protocol.NewRun(ps[0].Run, ps[0].Promoted)))
		p := foundingPool(t, ps)
		warmOthers(t, p)
		requireWholeWait(t, p)
	})
}

func TestInitEndsTheWaitOfARunningPool(t *testing.T) {
	onBlankPeers(t, 3, func(t *testing.T, ps Peers) {
		p := foundingPool(t, ps)
		warmOthers(t, p)
		runInit(t, ps)
		time.Sleep(2 * time.Second)
		require.True(t, allVote(p))
	})
}

func TestTheOnlyServerThatKeptItsDataKeepsItsVote(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		inUseForLong(t, ps)
		ps[2].Refuse()
		ps[:2].each(func(x *peer.Faulty) { x.Reboot(false) })
		p := testPool(t, ps)
		warmOthers(t, p)
		ps[2].Accept()
		time.Sleep(time.Second)
		require.True(t, lastVotes(p))
	})
}

func TestWhatAnIdlePoolRemembersEvictsNoLaterServers(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		inUseForLong(t, ps)
		idle := warmPool(t, ps)
		time.Sleep(2 * restAfter)
		ps.each(func(x *peer.Faulty) { x.Reboot(false); x.Clear() })
		p := busy(t, testPool(t, ps))
		lockAndUnlock(t, idle, "a")
		time.Sleep(guard)
		require.True(t, allVote(p))
	})
}

// The pool finds other runs than it knew. Its first round falls into their lapses, which are not
// about the new ones.
func TestAPoolThatMissedARollingRestartGetsItsFirstLock(t *testing.T) {
	skipIfShort(t)
	for _, rtt := range []time.Duration{time.Millisecond, 70 * time.Millisecond, 200 * time.Millisecond} {
		runOnPeers(t, rtt.String(), 5, func(t *testing.T, ps Peers) {
			ps.stagger(rtt, time.Millisecond)
			idle := warmPool(t, ps)
			time.Sleep(2 * restAfter)
			busy(t, warmPool(t, ps, WithLogger(nil)))
			for _, x := range ps {
				x.Reboot(false)
				time.Sleep(2 * wait)
			}
			l := mustTryLock(t, idle, "a")
			require.Greater(t, time.Until(l.ValidUntil()), guard/2, "the grants of the new runs are cut short")
		})
	}
}

func TestAServerThatAnotherClientsNameHasEvictedHealsBesideADeadNode(t *testing.T) {
	onPeers(t, 3, func(t *testing.T, ps Peers) {
		z := newZone(ps)
		require.NoError(t, oneShot(z.pool(t)))
		require.NoError(t, oneShot(newZone(replaced(t, ps)).pool(t)))
		ps[1].Refuse()
		_, err := lockWithin(z.pool(t), 2*wait)
		require.NoError(t, err)
	})
}

func TestAFewShortRunsHealADistantServer(t *testing.T) {
	for trips, runs := range map[[2]time.Duration]int{{1, 40}: 2, {1, 70}: 3, {70, 70}: 2, {150, 150}: 3} {
		runOnPeers(t, fmt.Sprintf("%d and %d ms", trips[0], trips[1]), 3, func(t *testing.T, ps Peers) {
			require.NoError(t, warmPool(t, ps).Close())
			ps[:2].delay(trips[0] * time.Millisecond)
			ps[2:].delay(trips[1] * time.Millisecond)
			ps[2].Reboot(false)
			for range runs {
				require.NoError(t, oneShot(testPool(t, ps)))
				time.Sleep(time.Minute)
			}
			require.Contains(t, ps[2].Marker(), " votes")
		})
	}
}
