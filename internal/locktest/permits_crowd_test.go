package locktest

import (
	"fmt"
	"testing"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In a crowd, twice as many processes as permits have one caller each.
const (
	crowdPermits = 30
	crowdWork    = 100 * time.Millisecond
	crowdTrip    = 20 * time.Millisecond
)

func crowdOf(t *testing.T, ps Peers) (pools []*Pool) {
	for range 2 * crowdPermits {
		pools = append(pools, warmPool(t, ps, WithLogger(nil)))
	}
	ps.delay(crowdTrip)
	return pools
}

// share lets each pool of a crowd take turns for a while.
func share(pools []*Pool, d time.Duration, take func(i int, p *Pool) scenario.TakePermit) scenario.PermitUse {
	var takers []scenario.TakePermit
	for i, p := range pools {
		takers = append(takers, take(i, p))
	}
	return scenario.SharePermits(takers, len(takers), crowdWork, d)
}

func TestACrowdGetsAtLeastHalfAsManyPermitsAsPlainLocks(t *testing.T) {
	skipIfShort(t)
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		pools := crowdOf(t, ps)
		plain := share(pools, 4*time.Second, func(i int, p *Pool) scenario.TakePermit { return scenario.PermitOf(p, fmt.Sprint(i%crowdPermits)) })
		use := share(pools, 4*time.Second, func(_ int, p *Pool) scenario.TakePermit { return scenario.PermitOf(p, "a", WithPermits(crowdPermits)) })
		t.Log(plain, "\n", use)
		require.LessOrEqual(t, use.MostHolders, crowdPermits)
		require.Greater(t, use.Turns, plain.Turns/2)
		require.Less(t, use.LongestWait, 1500*time.Millisecond)
	})
}

// Fair calls have no delay in any lane.
func TestNobodyStarvesInACrowdOfFairCalls(t *testing.T) {
	skipIfShort(t)
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		pools := crowdOf(t, ps)
		for _, first := range []int{0, 16} { // the lane in which no call has a delay
			occupyPermits(ps, first, first+1, time.Hour)
		}
		use := share(pools, 6*time.Second, func(i int, p *Pool) scenario.TakePermit {
			if i < 3 {
				return scenario.PermitOf(p, "a", WithPermits(crowdPermits))
			}
			return scenario.PermitOf(p, "a", WithPermits(crowdPermits), WithFair())
		})
		t.Log(use)
		require.Less(t, use.LongestWait, 3*time.Second)
	})
}

func TestWhileNoOffersPileUpProcessesGetPermitsInTheirOrder(t *testing.T) {
	onPeers(t, 1, func(t *testing.T, ps Peers) {
		const waiters = 8
		var pools []*Pool
		for range waiters {
			pools = append(pools, warmPool(t, ps))
		}
		held := takeAll(t, warmPool(t, ps), 2*waiters)
		ps.delay(crowdTrip)
		var waiting []<-chan *Lock
		for _, p := range pools {
			got := make(chan *Lock, 1)
			go func() {
				l, err := p.Lock(timeout(t, time.Minute), "a", WithPermits(len(held)))
				assert.NoError(t, err)
				got <- l
			}()
			waiting = append(waiting, got)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		for i, got := range waiting {
			require.NoError(t, held[i].Unlock(bg))
			requireServed(t, got, 3*crowdTrip)
		}
	})
}
