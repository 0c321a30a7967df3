package topologies

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAWaiterIsWokenAfterItsSlotHasMoved(t *testing.T) {
	t.Parallel()
	long(t)
	c := startSecured(t, 1, downAfter)
	one, three := newSite(t, c, short, 1, ""), newSite(t, c, short, 3, "")
	for _, move := range []func(){
		func() {
			old := c.Master(one.slot(0))
			old.Replicas()[0].Failover(servers.Orderly)
			c.AwaitMaster(one.slot(0), old)
		},
		func() {
			c.Reshard(one.slot(0), c.Master((one.slot(0)+servers.Slots/2)%servers.Slots))
			c.Reshard(three.slot(0), c.Master(three.slot(1)))
		},
	} {
		var checks []func()
		for _, s := range []*site{one, three} {
			holder, other := s.pool(), s.pool()
			l := s.got(holder.Lock(s.ctx, "a"))
			waiter := s.queue(other, "a", 1, sleepy)
			checks = append(checks, func() {
				s.awaitNewVotes(holder, other)
				if s.votes == 1 {
					// Without a quorum the waiter has left the queue, until its next poll.
					_ = l.Unlock(s.ctx) // it may be lost: the TTL is short
					next := <-waiter
					require.NotNil(t, next, "the waiter got no lock")
					s.unlock(next)
					l = s.got(holder.Lock(s.ctx, "a"))
					waiter = s.queue(other, "a", 1, sleepy)
				}
				s.checkWakeUp(l, waiter)
			})
		}
		move()
		c.AwaitWhole()
		for _, check := range checks {
			check()
		}
	}
}

// awaitNewVotes waits until all nodes vote for the pools, as a lock shows that is taken now.
func (s *site) awaitNewVotes(pools ...*redlock.Pool) {
	s.t.Helper()
	for _, pool := range pools {
		s.unlock(s.got(pool.Lock(s.ctx, "probe")))
		s.awaitVotes(pool)
	}
}

func TestTwoSlotsOnOneMasterVoteWithAWarningAndCountOnceInTheMargin(t *testing.T) {
	t.Parallel()
	c := startSecured(t, 0, 0)
	s := newSite(t, c, calm, 3, "")
	l := s.got(s.pool().Lock(s.ctx, "a"))
	assert.Eventually(t, func() bool { return l.Margin() == 1 }, patience, tick)

	s.prefix += "crowded:"
	c.Reshard(s.slot(2), c.Master(s.slot(0)))
	c.AwaitWhole()
	redlocktest.InitUniversal(t, s.prefix, 3, c.NewClient())
	namesASlot := func(text string) bool {
		return strings.Contains(text, "master") && (strings.Contains(text, strconv.Itoa(s.slot(0))) || strings.Contains(text, strconv.Itoa(s.slot(2))))
	}
	warned := make(chan struct{})
	warn := sync.OnceFunc(func() { close(warned) })
	pool := s.pool(redlock.WithObserver(redlock.Observer{Warning: func(e redlock.Event) {
		if namesASlot(e.Err.Error()) {
			warn()
		}
	}}))
	l = s.got(pool.Lock(s.ctx, "a"))
	require.NoError(t, l.Extend(s.ctx))
	require.Never(t, func() bool { return l.Margin() > 0 }, 3*tick, tick/10)
	select {
	case <-warned:
	case <-time.After(patience):
		t.Error("no warning names the slot")
	}
	health, err := pool.Check(s.ctx)
	require.NoError(t, err)
	assert.Equal(t, 3, health.Votes())
	require.True(t, namesASlot(fmt.Sprint(health.Nodes[0].Advice, health.Nodes[2].Advice)), "no advice names the slot")
}

func TestAClusterIsOneNodeAmongOthers(t *testing.T) {
	t.Parallel()
	var all []*servers.Cluster
	for _, shards := range []int{3, 1, 1} {
		all = append(all, servers.StartCluster(t, servers.ClusterSpec{Shards: shards}))
	}
	plain := servers.Start(t, 2, servers.WithProvider(servers.Processes)).URLs()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	// No init: new keyspaces get their votes by waiting.
	var pairs [][2]*redlock.Pool
	for prefix, urls := range map[string][]string{
		"clusters:": {all[0].URL(0), all[1].URL(0), all[2].URL(0)},
		"mixed:":    {plain[0], all[0].URL(0), plain[1]},
	} {
		var pair [2]*redlock.Pool
		for i := range pair {
			pool, err := redlock.Open(urls, options(short, redlock.WithKeyPrefix(prefix))...)
			require.NoError(t, err)
			defer pool.Close()
			_, err = pool.TryLock(ctx, "a")
			require.Error(t, err, "a lock before the restart guard is over")
			pair[i] = pool
		}
		pairs = append(pairs, pair)
	}
	var locks []*redlock.Lock
	for _, pair := range pairs {
		l, err := pair[0].Lock(ctx, "a")
		require.NoError(t, err)
		require.Eventually(t, func() bool { return l.Margin() == 1 && voting(pair[1]) == 3 }, patience, tick)
		locks = append(locks, l)
	}

	for _, m := range all[0].All() {
		m.Kill()
	}
	for i, pair := range pairs {
		require.NoError(t, locks[i].Extend(ctx))
		_, err := pair[1].TryLock(ctx, "a")
		require.Error(t, err, "two owners")
		require.NoError(t, locks[i].Unlock(ctx))
		next, err := pair[1].Lock(ctx, "a")
		require.NoError(t, err)
		require.Greater(t, next.Fence(), locks[i].Fence())
	}
}

func TestAClusterIsRefusedBeforeRedis7(t *testing.T) {
	t.Parallel()
	p := servers.WithProvider(servers.NeedsProcesses(t))
	if servers.Start(t, 1, p).Server(0).RedisVersion() >= 700 {
		t.Skip("needs an older server: run make compat")
	}
	s := servers.Start(t, 1, p, servers.WithArgs("--cluster-enabled", "yes")).Server(0)
	require.NoError(t, s.Client().ClusterAddSlotsRange(t.Context(), 0, servers.Slots-1).Err())
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{s.Addr()}})
	defer client.Close()
	require.Eventually(t, func() bool { return client.Set(t.Context(), "a", "", 0).Err() == nil }, patience, tick)

	pool, err := redlock.NewUniversal([]redis.UniversalClient{client}, options(short)...)
	require.NoError(t, err)
	defer pool.Close()
	_, err = pool.TryLock(t.Context(), "a")
	require.Error(t, err)
	assert.ErrorContains(t, err, "Redis 7")
}
