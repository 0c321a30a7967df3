package topologies

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/internal/testkit/timing"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryCallWorksWithTLSAndTheLeastPermissions(t *testing.T) {
	t.Parallel()
	c := startSecured(t, 1, 0, servers.WithAOF())
	t.Cleanup(func() {
		for _, m := range c.All() {
			refusals, err := m.Client().ACLLog(context.Background(), 10).Result()
			require.NoError(t, err)
			assert.Empty(t, refusals, "the ACL log")
		}
	})
	for _, votes := range []int{1, 3} {
		t.Run(fmt.Sprint("votes=", votes), func(t *testing.T) {
			t.Parallel()
			for _, call := range calls {
				t.Run(call.name, func(t *testing.T) { call.test(t, newSite(t, c, calm, votes, "")) })
			}
			for _, suffix := range []string{"{a}", "{", "}{}"} {
				t.Run("prefix "+suffix, func(t *testing.T) { testBraces(t, newSite(t, c, calm, votes, suffix)) })
			}
		})
	}
	t.Run("votes=5", func(t *testing.T) { testLock(t, newSite(t, c, calm, 5, "")) })
}

var calls = []struct {
	name string
	test func(t *testing.T, s *site)
}{
	{"Lock", testLock},
	{"many callers", func(t *testing.T, s *site) { rig.LockManyAtOnce(t, s.pool()) }},
	{"RLock", testRLock},
	{"MultiLock", testMultiLock},
	{"Do and Lead", testDoAndLead},
	{"Handoff", testHandoff},
	{"WithFair", testFair},
	{"WithLease", testLease},
	{"WithMinHold", testMinHold},
	{"WithOnce", testOnce},
	{"Inspect", testInspect},
	{"Check", testCheck},
	{"other votes", testOtherVotes},
	{"at a distance", testDistance},
}

func testLock(t *testing.T, s *site) {
	l, err := s.open().TryLock(s.ctx, "a")
	require.NoError(rig.IfSlow(t, err), err, "the first call in a keyspace")
	other := s.pool()
	s.denied(other.TryLock(s.ctx, "a"))
	before := l.ValidUntil()
	rig.Succeeds(t, l.Extend(s.ctx))
	require.True(t, l.ValidUntil().After(before))
	s.checkWakeUp(l, s.queue(other, "a", 1, sleepy))
}

func testRLock(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	first, second := s.got(a.RLock(s.ctx, "a")), s.got(b.RLock(s.ctx, "a"))
	s.unlock(first)
	s.denied(a.TryLock(s.ctx, "a"))
	s.checkWakeUp(second, s.queue(a, "a", 1, sleepy))
	s.got(a.Lock(s.ctx, "a"))
	s.denied(b.TryRLock(s.ctx, "a"))
}

func testMultiLock(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	l := s.got(a.MultiLock(s.ctx, []string{"a", "b", "c"}))
	s.denied(b.TryMultiLock(s.ctx, []string{"c", "d"}))
	s.got(a.Lock(s.ctx, "d"))
	s.checkWakeUp(l, s.queue(b, "b", 1, sleepy))
}

func testDoAndLead(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	var fences []uint64
	work := func(ctx context.Context) error {
		fences = append(fences, redlock.FromContext(ctx).Fence())
		s.denied(b.TryLock(s.ctx, "a"))
		return nil
	}
	require.NoError(t, a.Do(s.ctx, "a", work))
	require.NoError(t, a.Lead(s.ctx, "a", work))
	require.Len(t, fences, 2)
	require.Greater(t, fences[1], fences[0])
}

func testHandoff(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	l := s.got(a.MultiLock(s.ctx, []string{"a", "b"}))
	handoff, err := l.Handoff(s.ctx, s.TTL)
	require.NoError(t, err)
	s.denied(b.TryLock(s.ctx, "a"))
	adopted := s.got(b.Adopt(s.ctx, handoff))
	require.Equal(t, []string{"a", "b"}, adopted.Resources())
	require.Greater(t, adopted.Fence(), l.Fence())
	_, err = a.Adopt(s.ctx, handoff)
	require.Error(t, err, "adopted twice")
}

func testFair(t *testing.T, s *site) {
	l := s.got(s.pool().Lock(s.ctx, "a", redlock.WithFair()))
	var waiters []<-chan *redlock.Lock
	for place := range 3 {
		waiters = append(waiters, s.queue(s.pool(), "a", place+1, redlock.WithFair(), sleepy))
	}
	for i, waiter := range waiters {
		s.unlock(l)
		select {
		case l = <-waiter:
			require.NotNil(t, l)
		case <-time.After(patience):
			t.Fatalf("waiter %d was not next", i)
		}
	}
}

func testLease(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	s.got(a.Lock(s.ctx, "long", redlock.WithLease(5*time.Minute)))
	h, err := b.Inspect(s.ctx, "long")
	require.NoError(t, err)
	require.Len(t, h.Holders, 1)
	assert.Greater(t, h.Holders[0].Left, 4*time.Minute)

	l := s.got(a.Lock(s.ctx, "short", redlock.WithLease(time.Second)))
	next := s.got(b.Lock(s.ctx, "short"))
	require.False(t, l.Valid(), "two owners")
	require.Greater(t, next.Fence(), l.Fence())
}

func testMinHold(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	began := time.Now()
	s.unlock(s.got(a.Lock(s.ctx, "a", redlock.WithMinHold(time.Second))))
	require.NoError(t, a.Close())
	s.got(b.Lock(s.ctx, "a"))
	require.GreaterOrEqual(t, time.Since(began), time.Second)
}

func testOnce(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	l := s.got(a.Lock(s.ctx, "a", redlock.WithOnce(time.Hour), redlock.WithMaxWait(time.Second)))
	h, err := b.Inspect(s.ctx, "a")
	require.NoError(t, err)
	require.Len(t, h.Holders, 1)
	require.Greater(t, h.Holders[0].Left, 50*time.Minute)
	s.unlock(l)
	s.denied(b.Lock(s.ctx, "a", redlock.WithMaxWait(0)))
}

func testInspect(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	for _, name := range []string{"account:1", "account:2", "order:1"} {
		s.got(a.Lock(s.ctx, name, redlock.WithLabel("holder")))
	}
	h, err := b.Inspect(s.ctx, "order:1")
	require.NoError(t, err)
	require.Len(t, h.Holders, 1)
	require.Equal(t, "holder", h.Holders[0].Label)
	require.Empty(t, h.Silent)
	require.Equal(t, []string{"account:1", "account:2"}, s.holdings(b, "account:*"))
}

func (s *site) holdings(pool *redlock.Pool, pattern string) (names []string) {
	for h, err := range pool.Holdings(s.ctx, pattern) {
		require.NoError(s.t, err)
		names = append(names, h.Resource)
	}
	slices.Sort(names)
	return names
}

func testCheck(t *testing.T, s *site) {
	health, err := s.pool().Check(s.ctx)
	require.NoError(t, err)
	require.Len(t, health.Nodes, s.votes)
	for _, n := range health.Nodes {
		assert.Empty(t, n.Problem, n.Node)
		assert.Empty(t, n.Advice, n.Node)
		assert.Equal(t, 1, n.Replicas, n.Node)
	}
}

// The first vote has the same slot for any number of votes. The other two must not outvote it.
func testOtherVotes(t *testing.T, s *site) {
	l := s.got(s.pool().Lock(s.ctx, "a"))
	other := s.open(redlock.WithClusterVotes(4 - s.votes))
	for _, name := range []string{"a", "free"} {
		_, err := other.TryLock(s.ctx, name)
		require.Error(t, err)
		assert.ErrorIs(t, err, redlock.ErrSettings)
	}
	if s.votes == 1 {
		for vote := 1; vote < 3; vote++ {
			slot := slotOf(s.prefix, vote, 3)
			keys, err := s.Master(slot).Client().Keys(s.ctx, "{*}"+s.prefix+protocol.Reserved+protocol.StatePart).Result()
			require.NoError(t, err)
			require.Empty(t, keys, "a marker in the slot of vote %d", vote)
		}
	}
	rig.Succeeds(t, l.Extend(s.ctx))
}

func testDistance(t *testing.T, s *site) {
	long(t)
	const roundTrip = 70 * time.Millisecond
	s.NodeTimeout = 0 // the default must suffice
	s.adjust = func(o *redis.ClusterOptions) {
		o.Dialer = relay.Distant((&tls.Dialer{Config: o.TLSConfig}).DialContext, relay.Fixed(roundTrip/2))
	}
	pool := s.open()
	_, err := pool.TryLock(s.ctx, "first")
	require.NoError(rig.IfSlow(t, err), err, "the first call in a keyspace")
	s.awaitVotes(pool)
	fastest := time.Hour
	for i := range 5 {
		began := time.Now()
		s.got(pool.Lock(s.ctx, fmt.Sprint(i)))
		fastest = min(fastest, time.Since(began))
	}
	assert.Less(timing.Sensitive(t), fastest, 2*roundTrip)
}

// Braces in a prefix or a resource are no hash tag.
func testBraces(t *testing.T, s *site) {
	a, b := s.pool(), s.pool()
	names := []string{"x{", "{1}", "{2}y", "{}", "}"}
	l := s.got(a.MultiLock(s.ctx, names))
	for _, name := range names {
		s.denied(b.TryLock(s.ctx, name))
	}
	require.Equal(t, names, s.holdings(b, "*"))
	s.checkWakeUp(l, s.queue(b, "{1}", 1, sleepy))
}
