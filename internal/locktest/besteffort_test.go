package locktest

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// promptly is how soon after its server's return a best-effort call has its lock.
const promptly = 200 * time.Millisecond

func TestBestEffortRefusesOptionsThatContradictIt(t *testing.T) {
	const server, cluster = "127.0.0.1:1", "redis+cluster://127.0.0.1:1"
	for name, c := range map[string]struct {
		url   string
		other Option
		want  string
	}{
		"a guard":          {server, WithRestartGuard(guard), "exclude each other"},
		"three votes":      {cluster, WithClusterVotes(3), "a cluster has one vote"},
		"votes in the URL": {cluster + "?votes=3", nil, "a cluster has one vote"},
		"no guard":         {server, WithRestartGuard(0), ""},
		"a failover time":  {server, WithFailover(time.Minute), ""},
		"a long TTL":       {server, WithTTL(time.Hour), ""},
		"one vote":         {cluster, WithClusterVotes(1), ""},
	} {
		for _, opts := range [][]Option{{WithBestEffort(), c.other}, {c.other, WithBestEffort()}} {
			p, err := Open([]string{c.url}, opts...)
			if c.want != "" {
				require.ErrorContains(t, err, c.want, name)
				continue
			}
			require.NoError(t, err, name)
			require.NoError(t, p.Close())
		}
	}
}

func TestWithBestEffortTheNextCallLocks(t *testing.T) {
	restartWith := func(change func(*peer.Faulty)) func(*peer.Faulty, *Clock) {
		return func(x *peer.Faulty, _ *Clock) { x.Do(func() { change(x) }); x.Reboot(false) }
	}
	events := map[string]func(*peer.Faulty, *Clock){
		"a restart":         func(x *peer.Faulty, _ *Clock) { x.Reboot(false) },
		"a long restart":    func(x *peer.Faulty, _ *Clock) { x.Refuse(); time.Sleep(5010 * time.Millisecond); x.Accept() },
		"a flush":           func(x *peer.Faulty, _ *Clock) { x.Flush() },
		"a clock set ahead": func(x *peer.Faulty, _ *Clock) { x.Step(time.Hour) },
		"a clock set back":  func(x *peer.Faulty, _ *Clock) { x.Step(-time.Hour) },
		"a resumed machine": func(x *peer.Faulty, c *Clock) { c.Suspend(time.Hour, Peers{x}) },
		"eviction":          restartWith(func(x *peer.Faulty) { x.Info["maxmemory"], x.Info["maxmemory_policy"] = "1000000", "allkeys-lru" }),
		"missing replicas":  restartWith(func(x *peer.Faulty) { x.Info["min_slaves_good_slaves"] = "0" }),
		"INFO denied":       restartWith(func(x *peer.Faulty) { x.Errs["info"] = "NOPERM no permissions to run the 'info' command" }),
		"INFO renamed":      restartWith(func(x *peer.Faulty) { x.Errs["info"] = "ERR unknown command 'info'" }),
	}
	for state, unused := range map[string]time.Duration{"in use": time.Millisecond, "idle": 2 * restAfter} {
		t.Run(state, func(t *testing.T) {
			inBubbles(t, events, func(t *testing.T, _ string, event func(*peer.Faulty, *Clock)) {
				ps, clock := blankPeers(t, 1), new(Clock)
				p := fakepool.StartPool(t, New, ClientOptions(ps), clock, bestEffort(t)...)
				require.NoError(t, unlocked(p.TryLock(bg, "a")))
				time.Sleep(unused)
				event(ps[0], clock)
				require.NoError(t, unlocked(p.TryLock(timeout(t, promptly), "a")))
				require.Empty(t, ps[0].Marker())
			})
		})
	}
}

func TestBestEffortCallsOutlastAnOutage(t *testing.T) {
	type outage struct{ begin, end func(*peer.Faulty) }
	replies := func(text string) outage {
		return outage{func(x *peer.Faulty) { Peers{x}.fail("acquire", text) }, func(x *peer.Faulty) { Peers{x}.fail("acquire", "") }}
	}
	inBubbles(t, map[string]outage{
		"refused": {(*peer.Faulty).Refuse, (*peer.Faulty).Accept},
		"frozen":  {(*peer.Faulty).Freeze, (*peer.Faulty).Thaw},
		"loading": replies("LOADING Redis is loading the dataset in memory"),
		"demoted": replies("READONLY You can't write against a read only replica."),
	}, func(t *testing.T, _ string, o outage) {
		ps := blankPeers(t, 1)
		p := bestEffortPool(t, ps)
		lasting := func(d time.Duration) time.Duration {
			warm(t, p)
			o.begin(ps[0])
			time.AfterFunc(d, func() { o.end(ps[0]) })
			return d + promptly
		}
		require.NoError(t, unlocked(p.TryLock(timeout(t, lasting(760*time.Millisecond)), "b")))
		require.NoError(t, unlocked(p.Lock(timeout(t, lasting(10010*time.Millisecond)), "c")))

		// The outage must not end at the same instant as the try.
		over := lasting(neededNodeTimeout + 6*defaultNodeTimeout + time.Millisecond)
		requireNoQuorum(t, p, "d") // a try does not wait for ever
		time.Sleep(over)
	})
}

func TestBestEffortRetriesForLongerWithTheDefaultNodeTimeout(t *testing.T) {
	type row struct {
		option Option
		want   time.Duration
	}
	inBubbles(t, map[string]row{
		"default":         {nil, 1500 * time.Millisecond},
		"WithNodeTimeout": {WithNodeTimeout(defaultNodeTimeout), time.Second},
	}, func(t *testing.T, _ string, r row) {
		ps := blankPeers(t, 1)
		p := foundingPool(t, ps, append(bestEffort(t), r.option)...)
		warm(t, p)
		ps[0].Refuse()
		time.Sleep(2 * time.Second)
		began := time.Now()
		requireNoQuorum(t, p, "a")
		require.Equal(t, r.want, time.Since(began))
	})
}

func TestBestEffortDoesNotRepeatATryThatAServerRefusesForGood(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		p := bestEffortPool(t, ps)
		warm(t, p)
		ps.fail("acquire", "OOM command not allowed when used memory > 'maxmemory'.")
		began := time.Now()
		requireNoQuorum(t, p, "a")
		require.Zero(t, time.Since(began))
	})
}

func TestBestEffortLeavesAMasterSoonAfterAPlannedFailover(t *testing.T) {
	onBlankPeers(t, 2, func(t *testing.T, ps Peers) {
		old, next := ps[0], ps[1]
		var master atomic.Pointer[peer.Faulty]
		master.Store(old)
		old.Do(func() { old.Info["connected_slaves"] = "1" })
		nodes := ClientOptions(ps[:1])
		nodes[0].Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return master.Load().Dial(ctx, network, addr)
		}
		p := poolOf(t, nodes, bestEffort(t)...)
		warm(t, p)
		old.Do(func() { old.Info["connected_slaves"] = "0" })
		time.Sleep(1100 * time.Millisecond) // until the Sentinels name the promoted replica
		master.Store(next)
		time.Sleep(time.Second)
		require.Equal(t, mustLock(t, p).Token(), next.Owner("lock:a"))
	})
}

func TestBestEffortFollowsASlot(t *testing.T) {
	all := func(string) bool { return true }
	events := map[string]func(shards){
		"a planned failover": func(c shards) { require.True(c.t, c.master(0).Replica().FailOver()) },
		"a crash": func(c shards) {
			old := c.master(0)
			next := old.Replica()
			old.Kill()
			require.True(c.t, next.TakeOver())
		},
		"resharding": func(c shards) { g := c.migrate(); g.Move(all); time.AfterFunc(100*time.Millisecond, g.Finish) },
		"abandoned":  func(c shards) { g := c.migrate(); time.Sleep(2 * defaultTTL); g.Abandon() },
	}
	for state, refusal := range map[string]string{"with INFO": "", "without INFO": "NOPERM no permissions to run the 'info' command"} {
		t.Run(state, func(t *testing.T) {
			inBubbles(t, events, func(t *testing.T, _ string, event func(shards)) {
				c := newShards(t, 3, 1)
				c.peers().fail("info", refusal)
				p := c.pool(bestEffort(t)...)
				held := mustTryLock(t, p, "a")
				time.Sleep(2 * time.Second)
				event(c)
				require.NoError(t, unlocked(p.TryLock(bg, "b")))
				time.Sleep(defaultTTL)
				requireHeld(t, c.pool(WithRestartGuard(0), WithEvictionAllowed()), "a")
				require.NoError(t, held.Unlock(bg))
				require.Empty(t, c.marker(0))
			})
		})
	}
}

func TestAGuardedKeyspaceRefusesBestEffort(t *testing.T) {
	inBubbles(t, map[string]func(*testing.T, Peers){
		"a service votes": func(t *testing.T, ps Peers) { useAndClose(t, guarded(t, ps)) },
		"a service waits": func(t *testing.T, ps Peers) { warmOthers(t, guarded(t, ps)) },
		"a command votes": func(t *testing.T, ps Peers) { useAndClose(t, commandPool(t, ps)) },
		"an earlier release has ended a command's wait": func(t *testing.T, ps Peers) {
			useAndClose(t, commandPool(t, ps))
			ps.locked(func(x *peer.Faulty) { x.Fields["guard"] = "tentative" })
		},
		"a command waits after a flush": func(t *testing.T, ps Peers) {
			initPeers(ps)
			p := commandPool(t, ps)
			warm(t, p)
			ps.flush()
			warmOthers(t, p)
			time.Sleep(time.Second)
		},
	}, func(t *testing.T, _ string, history func(*testing.T, Peers)) {
		ps := blankPeers(t, 1)
		history(t, ps)
		p, before := bestEffortPool(t, ps), ps[0].Marker()
		err := unlocked(p.TryLock(bg, "a"))
		require.ErrorIs(t, err, ErrSettings, "best effort has got into a guarded keyspace")
		require.ErrorContains(t, err, "its clients have WithRestartGuard(30s)")
		require.ErrorIs(t, p.Ready(bg), ErrSettings)
		require.Equal(t, before, ps[0].Marker())
		hdel(ps, "marker") // as the manual says
		mustTryLock(t, p, "a")
	})
}

func TestACommandOnEmptyServersDoesNotShutBestEffortOut(t *testing.T) {
	inBubbles(t, map[string]int{"one node": 1, "three nodes": 3}, func(t *testing.T, _ string, n int) {
		ps := blankPeers(t, n)
		service := bestEffortPool(t, ps)
		warm(t, service)
		ps.flush()
		first, second := commandPool(t, ps), commandPool(t, ps)
		require.ErrorIs(t, first.Ready(timeout(t, 2*time.Second)), ErrNoQuorum)
		require.ErrorIs(t, second.Ready(timeout(t, 2*time.Second)), ErrNoQuorum)
		require.NotEmpty(t, ps[0].Marker(), "the commands have begun a wait")

		health, err := service.Check(bg)
		require.NoError(t, err)
		require.Equal(t, n, health.Votes())
		held := mustTryLock(t, service, "a")
		require.ErrorIs(t, first.Ready(timeout(t, 2*guardOver)), ErrSettings)
		time.Sleep(2 * guardOver)
		require.NoError(t, held.Unlock(bg))
	})
}

func TestTurningTheGuardOnEndsBestEffortLocksFirst(t *testing.T) {
	onBlankPeers(t, 1, func(t *testing.T, ps Peers) {
		held := mustLock(t, bestEffortPool(t, ps))
		var warned atomic.Bool
		p := guarded(t, ps, WithObserver(Observer{Warning: func(e Event) {
			warned.CompareAndSwap(false, strings.Contains(e.Err.Error(), "turns the restart guard on"))
		}}))
		l, err := lockWithin(p, guardOver+2*time.Second)
		require.NoError(t, err)
		require.ErrorIs(t, held.Err(), ErrLost)
		require.Greater(t, l.Fence(), held.Fence())
		synctest.Wait()
		require.True(t, warned.Load())
	})
}

func TestTurningTheGuardOnWarnsOfTokensThatAreAhead(t *testing.T) {
	inBubbles(t, map[string]time.Duration{"a second": time.Second, "an hour": time.Hour}, func(t *testing.T, _ string, lead time.Duration) {
		ps := blankPeers(t, 1)
		old := mustLock(t, bestEffortPool(t, ps))
		reserved := old.Fence() + uint64(lead.Microseconds())
		require.NoError(t, old.ReserveFence(bg, reserved))
		require.NoError(t, old.Unlock(bg))

		var warned atomic.Bool
		p := guarded(t, ps, WithObserver(Observer{Warning: func(e Event) {
			warned.CompareAndSwap(false, strings.Contains(e.Err.Error(), "ahead of its clock"))
		}}))
		l, err := lockWithin(p, guardOver+2*time.Second)
		require.NoError(t, err)
		require.Greater(t, l.Fence(), reserved)
		synctest.Wait()
		require.Equal(t, lead > guard, warned.Load())
	})
}
