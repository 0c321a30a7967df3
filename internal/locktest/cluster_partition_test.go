package locktest

import (
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/peer"
	"github.com/stretchr/testify/require"
)

// cutOffMaster cuts the first slot's master off the bus, and has its replica take over. The old master never stops by itself.
func (c shards) cutOffMaster() (old *peer.ClusterNode) {
	c.SetNodeTimeout(time.Hour)
	old = c.master(0)
	old.Isolate()
	require.True(c.t, old.Replica().TakeOver())
	return old
}

// withEachRival runs a test with a rival that lives on, and with a series of processes that count the wait by stamps.
func withEachRival(t *testing.T, f func(t *testing.T, c shards, enter func(*contest, *peer.Site))) {
	t.Run("one process", func(t *testing.T) {
		onShards(t, 1, func(t *testing.T, c shards) {
			f(t, c, func(game *contest, site *peer.Site) { game.enter(c.poolAt(site)) })
		})
	})
	t.Run("one-shots", func(t *testing.T) {
		onShards(t, 1, func(t *testing.T, c shards) {
			f(t, c, func(game *contest, site *peer.Site) {
				game.enterOneShots(3*time.Second, func() *Pool { return c.poolAt(site) })
			})
		})
	})
}

func TestAMasterThatIsCutOffCountsForFAtMost(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		site := c.NewSite()
		l := mustLock(t, c.poolAt(site))
		time.Sleep(5 * time.Second)
		old := c.cutOffMaster()
		site.Block(c.allBut(old)...)
		game := newContest(t, l)
		game.enter(c.poolAt(c.without(old)))
		var last time.Duration
		for began := time.Now(); time.Since(began) < healedWithin; time.Sleep(100 * time.Millisecond) {
			if l.Extend(bg) == nil {
				last = time.Since(began)
			}
		}
		require.Equal(t, 2, game.owners())
		require.InDelta(t, failover-time.Second, last, float64(time.Second), "the last renewal")
	})
}

// Redis pings a member when its last pong is half a node timeout old.
func TestRarePingsCostNoVote(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		c.SetPingInterval(7500 * time.Millisecond)
		p := c.pool()
		for range 60 {
			lockAndUnlock(t, p, "a")
			time.Sleep(time.Second)
		}
	})
}

func TestAReplacedMasterThatReadsOldPongsAfterAFreezeHasNoVote(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		old, site := c.master(0), c.NewSite()
		earlier := c.poolAt(site)
		lockAndUnlock(t, earlier, "a")
		old.Freeze()
		old.Isolate()
		site.Block(c.allBut(old)...)
		game := newContest(t)
		game.enter(c.poolAt(c.without(old)))
		game.requireOwnersAfter(20*time.Second+healedWithin, 1)

		old.Thaw()
		game.enter(earlier)
		game.enter(c.poolAt(site))
		game.enter(c.poolVia(c.Dial, []string{old.Name}))
		game.requireOwnersAfter(healedWithin, 1)
	})
}

// The client connects before the others have noticed. The old pongs must not extend the time that this connection has.
func TestOldPongsAfterAShortFreezeDoNotLengthenF(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		site, old := c.NewSite(), c.master(0)
		l := mustLock(t, c.poolAt(site))
		old.Freeze()
		c.cutOffMaster()
		site.Block(c.allBut(old)...)
		game := newContest(t, l)
		game.enter(c.poolAt(c.without(old)))
		time.AfterFunc(10*time.Second, old.Thaw)
		for began := time.Now(); time.Since(began) < healedWithin; time.Sleep(time.Second) {
			_ = l.Extend(bg)
		}
		require.Equal(t, 2, game.owners())
	})
}

// The old master goes on with all the others, and renews. When the partition ends, the replica's higher epoch wins.
func TestAReplicaThatTookOverWhileCutOffBeginsItsWaitWhenItIsKnown(t *testing.T) {
	withEachRival(t, func(t *testing.T, c shards, enter func(*contest, *peer.Site)) {
		c.SetNodeTimeout(time.Hour)
		replica, holders := c.master(0).Replica(), c.NewSite()
		replica.Isolate()
		require.True(t, replica.TakeOver())
		l := mustLock(t, c.poolAt(holders))
		game, rivals := newContest(t, l), c.without(c.allBut(replica)...)
		enter(game, rivals)
		game.requireOwnersAfter(90*time.Second, 1)
		require.NoError(t, l.Extend(bg))

		holders.Block(c.Members...)
		replica.Rejoin()
		rivals.Block()
		game.requireOwnersAfter(guard+failover, 1)
		game.requireOwnersAfter(20*time.Second, 2)
	})
}

// Each of the two hears a majority of the masters, itself included, and neither of the others passes on what it knows.
func TestATakeoverThatReachesOnlyOneOtherMasterGetsNoVote(t *testing.T) {
	withEachRival(t, func(t *testing.T, c shards, enter func(*contest, *peer.Site)) {
		old, told, untold := c.master(0), c.bystander(1), c.bystander(2)
		replica := old.Replica()
		old.Isolate(untold)
		replica.Isolate(told)
		l := mustLock(t, c.poolAt(c.without(replica, told)))
		require.True(t, replica.TakeOver())
		game := newContest(t, l)
		enter(game, c.without(old, untold))
		enter(game, c.NewSite())
		game.requireOwnersAfter(90*time.Second, 1)
		require.True(t, l.Valid())
	})
}

// It is in the same run, with its old data. Another master has served its slot meanwhile.
func TestAMasterThatReturnsAfterItsTimeRanOutWaitsAnew(t *testing.T) {
	withEachRival(t, func(t *testing.T, c shards, enter func(*contest, *peer.Site)) {
		old := c.cutOffMaster()
		holders, rivals := c.without(old), c.without(c.allBut(old)...)
		game := newContest(t)
		game.enter(c.poolAt(holders))
		enter(game, rivals)
		game.requireOwnersAfter(90*time.Second, 1)

		holders.Block(c.Members...)
		old.BumpEpoch()
		old.Rejoin()
		rivals.Block()
		require.Same(t, old, c.master(0))
		game.requireOwnersAfter(guard+failover, 1)
		game.requireOwnersAfter(20*time.Second, 2)
	})
}

// Five masters, so that the others have enough witnesses without the first slot's.
func TestThreeVotesAreNotFoundedBesideOneWhoseSlotIsOutOfReach(t *testing.T) {
	bubble(t, func(t *testing.T) {
		one := newShards(t, 5, 1)
		one.found()
		game := newContest(t, mustLock(t, one.pool()))
		three, site := shards{one.Cluster, t, 3}, one.without(one.master(0))
		p := three.poolAt(site)
		game.enter(p)
		game.requireOwnersAfter(2*healedWithin, 1)
		require.Empty(t, three.marker(1)+three.marker(2))

		site.Block()
		game.requireOwnersAfter(2*healedWithin, 1)
		_, err := p.TryLock(bg, "b")
		require.ErrorContains(t, err, "n=1")
	})
}

func TestOneVoteIsRefusedBesideThree(t *testing.T) {
	onShards(t, 3, func(t *testing.T, c shards) {
		game := newContest(t, mustLock(t, c.poolAt(c.without(c.master(0)))))
		game.enter(shards{c.Cluster, t, 1}.pool())
		game.requireOwnersAfter(2*healedWithin, 1)
	})
}
