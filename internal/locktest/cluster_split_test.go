package locktest

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// The TAKEOVER gives the other half a majority, which elects the second successor.
func TestTwoMastersThatAreCutOffTogetherAreNotEachOthersWitnesses(t *testing.T) {
	for _, nodeTimeout := range []time.Duration{2 * time.Second, 15 * time.Second, 2 * time.Minute} {
		t.Run(fmt.Sprint(nodeTimeout), func(t *testing.T) {
			withEachVotes(t, func(t *testing.T, c shards) {
				c.AllowPartialCoverage()
				c.SetNodeTimeout(nodeTimeout)
				c.SetPingInterval(nodeTimeout / 2)
				old, site := []*peer.ClusterNode{c.master(0), c.bystander(1)}, c.NewSite()
				game := newContest(t, mustLock(t, c.poolAt(site)))
				for _, m := range old {
					m.Isolate(old...)
				}
				site.Block(c.allBut(old...)...)
				require.True(t, old[1].Replica().TakeOver())
				game.enter(c.poolAt(c.without(old...)))
				game.requireOwnersAfter(2*nodeTimeout+2*healedWithin, 2)

				game.enter(c.poolAt(site))
				game.requireOwnersAfter(healedWithin, 2)
			})
		})
	}
}

func TestWitnessesDoNotAbstainAfterOrdinaryCrashes(t *testing.T) {
	// Member i belongs to shard i%3, and the first three are masters.
	inBubbles(t, map[string][]int{
		"a zone with a server of each shard": {0, 4, 5},
		"all replicas":                       {3, 4, 5, 6, 7, 8},
		"a shard and another replica":        {0, 3, 6, 4},
	}, func(t *testing.T, _ string, dead []int) {
		c := shards{t: t, votes: 3}.rebuilt(1, 3, 2)
		c.AllowPartialCoverage()
		c.found()
		p := c.pool()
		l := mustLock(t, p)
		for _, i := range dead {
			c.Members[i].Kill()
		}
		require.Less(t, longestPause(p, healedWithin), time.Second)
		require.NoError(t, l.Err())
	})
}

// Both other masters confirm the successor. Then one fails over to a replica that has not heard of it, and names the old master.
func TestAWitnessThatFailsOverDoesNotBringAReplacedMasterBack(t *testing.T) {
	inBubbles(t, map[string]bool{"takeover": true, "election": false}, func(t *testing.T, _ string, takeOver bool) {
		c := shards{t: t, votes: 1}.rebuilt(1, 3, 1)
		c.AllowPartialCoverage()
		c.found()
		old, successor, uninformed := c.master(0), c.master(0).Replica(), c.bystander(1).Replica()
		old.Isolate(uninformed)
		successor.Partition(uninformed)
		if takeOver {
			require.True(t, successor.TakeOver())
		}
		holder := c.poolAt(c.without(old, uninformed))
		longestPause(holder, 2*healedWithin)
		game := newContest(t, mustLock(t, holder))

		require.True(t, uninformed.FailOver())
		game.enter(c.poolAt(c.without(c.allBut(old, uninformed)...)))
		game.requireOwnersAfter(healedWithin, 1)
	})
}
