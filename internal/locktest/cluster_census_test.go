package locktest

import (
	"context"
	"net"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/locktest/scenario"
	"github.com/redlock/redlock/internal/peer"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

// slowly returns a dialer that takes so long for each address.
func (c shards) slowly(delay func(addr string) time.Duration) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case <-time.After(delay(addr)):
			return c.Dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestOneSeedThatLeadsToAnotherClusterMovesNoVote(t *testing.T) {
	onShards(t, 3, func(t *testing.T, c shards) {
		foreign := shards{peer.NewCluster(2, 3, 1), t, 3}
		t.Cleanup(foreign.Stop)
		foreign.found()
		var reused atomic.Bool
		seeds := []string{"a:1", c.master(1).Name, c.master(2).Name}
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == seeds[0] && reused.Load() {
				return foreign.Dial(ctx, network, foreign.Addrs()[0])
			} else if addr == seeds[0] {
				addr = c.master(0).Name
			}
			if conn, err := foreign.Dial(ctx, network, addr); err == nil {
				return conn, nil
			}
			return c.slowly(func(string) time.Duration { return 10 * time.Millisecond })(ctx, network, addr)
		}
		earlier := c.poolVia(dial, seeds)
		warm(t, earlier)
		game := newContest(t, mustLock(t, c.pool()))
		reused.Store(true)
		game.enter(earlier)
		game.enter(c.poolVia(dial, seeds))
		game.requireOwnersAfter(2*failover, 1)
		lockAndUnlock(t, earlier, "another")

		_, err := c.poolVia(dial, seeds[:2]).TryLock(bg, "another")
		require.ErrorContains(t, err, "different clusters")
	})
}

func TestADistantMasterIsStillAWitness(t *testing.T) {
	for name, distance := range map[string]time.Duration{"one-shots": 600 * time.Millisecond, "one process": 3 * time.Second} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := newShards(t, 3, 1)
				far := c.bystander(1).Name
				start := func() *Pool {
					return c.poolVia(c.slowly(func(addr string) time.Duration {
						if addr == far {
							return distance
						}
						return 0
					}), c.Addrs())
				}
				game := newContest(t)
				if name == "one-shots" {
					game.enterOneShots(10*time.Second, start)
				} else {
					game.enter(start())
				}
				game.requireOwnersAfter(healedWithin+15*time.Second, 1)
			})
		})
	}
}

func TestAFrozenMasterDoesNotDelayTheFirstLock(t *testing.T) {
	withEachVotes(t, func(t *testing.T, c shards) {
		c.bystander(1).Freeze()
		p, began := c.pool(), time.Now()
		require.NoError(t, unlocked(p.TryLock(bg, "a")))
		require.Less(t, time.Since(began), 10*time.Millisecond)
	})
}

func TestAFrozenMasterFailsNoCallWithAShortFailoverTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newShards(t, 3, 3)
		c.SetNodeTimeout(time.Hour)
		p := c.poolVia(c.slowly(func(string) time.Duration { return 300 * time.Millisecond }), c.Addrs(), WithFailover(2*time.Second))
		c.awaitVotes(p)
		c.master(1).Freeze()
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, unlocked(p.TryLock(bg, "a")))
		}
	})
}

func TestAPoolThatWasIdleWhileItsSlotMovedBackLeavesTheVote(t *testing.T) {
	onShards(t, 1, func(t *testing.T, c shards) {
		idle, home := c.pool(), c.master(0)
		warm(t, idle)
		c.migrate().Finish()
		require.NoError(t, unlocked(lockWithin(idle, 2*healedWithin)))
		time.Sleep(2 * time.Minute)
		c.Migrate(c.slot(0), home).Finish()
		c.found()
		require.NoError(t, unlocked(idle.TryLock(bg, "a")))
	})
}

func TestCheckAgreesWithAPoolWhoseFirstSlotLostItsDataAfterInit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newShards(t, 3, 3)
		for vote := 1; vote < c.votes; vote++ {
			master := redis.NewClient(&redis.Options{Addr: c.master(vote).Name, Dialer: c.Dial, Protocol: 2})
			info := regexp.MustCompile(`run_id:(\w+)|master_replid2:(\w+)`).FindAllStringSubmatch(master.Info(bg).Val(), 2)
			run := protocol.NewRun(info[0][1]+info[1][1], info[0][2]+info[1][2])
			state := protocol.SlotOf("lock:", vote, c.votes).Keys("lock:").State()
			require.NoError(t, master.HSet(bg, state, protocol.MarkerField, string(protocol.Cleared(run))).Err())
			require.NoError(t, master.Close())
		}
		p, began := c.pool(), time.Now()
		health, err := p.Check(bg)
		require.NoError(t, err)
		require.Zero(t, health.Votes())
		_, err = p.TryLock(bg, "a")
		require.ErrorContains(t, err, "the first one has to")
		require.Less(t, time.Since(began), time.Second)
		require.NoError(t, unlocked(lockWithin(p, healedWithin)))
	})
}

func TestAClusterWithOneVoteIsAdvisedToTakeThree(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var events scenario.Recorder
		newShards(t, 3, 1).pool(WithObserver(events.Observer()))
		synctest.Wait()
		require.ErrorContains(t, events.Of("warning")[0].Err, "WithClusterVotes(3)")
	})
}
