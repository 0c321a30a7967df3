package topologies

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/rig"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	user     = "redlock"
	password = "a-long-random-password"
)

// downAfter is the cluster-node-timeout where servers fail. Other clusters have the default, so
// that a busy machine causes no failover.
const downAfter = 1500 * time.Millisecond

var (
	calm = harness.Timing{TTL: 12 * time.Second, Guard: 12 * time.Second, Failover: 15 * time.Second, NodeTimeout: 3 * time.Second}
	// short is for nodes that lose votes.
	short = harness.Timing{TTL: 5 * time.Second, Guard: 5 * time.Second, Failover: 3 * time.Second, NodeTimeout: time.Second}
)

func options(d harness.Timing, more ...redlock.Option) []redlock.Option {
	return append(append(d.Options(), redlock.WithLogger(nil)), more...)
}

// startSecured starts three shards that speak TLS. Their user has the documented ACL rule for all
// prefixes that begin with the default one, and SCAN for Holdings.
func startSecured(t *testing.T, replicas int, nodeTimeout time.Duration, opts ...servers.Option) *servers.Cluster {
	page, err := os.ReadFile("../../../docs/cluster.md")
	require.NoError(t, err)
	rule := regexp.MustCompile(`ACL SETUSER redlock reset on >PASSWORD (.*)`).FindSubmatch(page)
	require.NotNil(t, rule, "docs/cluster.md has no ACL rule")
	return servers.StartCluster(t, servers.ClusterSpec{Shards: 3, Replicas: replicas, NodeTimeout: nodeTimeout, TLS: true},
		append(opts, servers.WithPassword("another-password"),
			servers.WithUser(user, password, strings.ReplaceAll(string(rule[1]), "lock:redlock:", "lock:*redlock:")+" +scan"))...)
}

// site is an initialized keyspace on a cluster of startSecured.
type site struct {
	*servers.Cluster
	harness.Timing
	t      *testing.T
	ctx    context.Context
	prefix string
	votes  int
	adjust func(*redis.ClusterOptions) // nil: nothing
}

var sites atomic.Int64

// newSite makes a keyspace whose prefix ends with suffix, and whose votes are on different masters.
func newSite(t *testing.T, c *servers.Cluster, d harness.Timing, votes int, suffix string) *site {
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	t.Cleanup(cancel)
	s := &site{Cluster: c, Timing: d, t: t, ctx: ctx, votes: votes}
	for s.prefix == "" || votes <= 3 && !s.spread() {
		s.prefix = fmt.Sprint("lock:", sites.Add(1), ":", suffix)
	}
	redlocktest.InitUniversal(t, s.prefix, votes, c.NewClient())
	return s
}

// spread returns whether each vote has a master to itself.
func (s *site) spread() bool {
	masters := map[*servers.Member]bool{}
	for vote := range s.votes {
		masters[s.Master(s.slot(vote))] = true
	}
	return len(masters) == s.votes
}

// open returns a pool that has not connected yet. It is closed with the test.
func (s *site) open(opts ...redlock.Option) *redlock.Pool {
	o := s.Cluster.Options()
	o.Username, o.Password = user, password
	if s.adjust != nil {
		s.adjust(o)
	}
	client := redis.NewClusterClient(o)
	s.t.Cleanup(func() { _ = client.Close() })
	opts = append([]redlock.Option{redlock.WithKeyPrefix(s.prefix), redlock.WithClusterVotes(s.votes)}, opts...)
	pool, err := redlock.NewUniversal([]redis.UniversalClient{client}, options(s.Timing, opts...)...)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = pool.Close() })
	return pool
}

// pool returns a pool for which all nodes vote.
func (s *site) pool(opts ...redlock.Option) *redlock.Pool {
	s.t.Helper()
	pool := s.open(opts...)
	require.NoError(s.t, pool.Ready(s.ctx))
	s.awaitVotes(pool)
	return pool
}

func (s *site) awaitVotes(pool *redlock.Pool) {
	s.t.Helper()
	await(s.t, patience+s.Wait(), func() error {
		if voting(pool) < s.votes {
			return fmt.Errorf("not all nodes vote: %+v", pool.Stats().Nodes)
		}
		return nil
	})
}

// voting returns how many of a pool's nodes vote.
func voting(pool *redlock.Pool) (n int) {
	for _, node := range pool.Stats().Nodes {
		if node.Votes {
			n++
		}
	}
	return n
}

func (s *site) slot(vote int) int { return slotOf(s.prefix, vote, s.votes) }

func slotOf(prefix string, vote, votes int) int {
	return protocol.SlotOf(protocol.Keyspace(prefix), vote, votes).Number
}

// got returns the lock of a call that must succeed.
func (s *site) got(l *redlock.Lock, err error) *redlock.Lock {
	s.t.Helper()
	rig.Succeeds(s.t, err)
	return l
}

// denied checks that a try failed, and because of a holder.
func (s *site) denied(_ *redlock.Lock, err error) {
	s.t.Helper()
	require.Error(s.t, err, "two owners")
	assert.ErrorIs(rig.IfSlow(s.t, err), err, redlock.ErrHeld)
}

func (s *site) unlock(l *redlock.Lock) {
	s.t.Helper()
	err := l.Unlock(s.ctx)
	assert.NoError(rig.IfSlow(s.t, err), err)
}

// queue starts a Lock, and returns once it has the given place in the queue, from 1.
func (s *site) queue(pool *redlock.Pool, resource string, place int, opts ...redlock.LockOption) <-chan *redlock.Lock {
	s.t.Helper()
	result := make(chan *redlock.Lock, 1)
	go func() { // ends with the pool
		l, _ := pool.Lock(s.ctx, resource, opts...)
		result <- l
	}()
	await(s.t, patience, func() error {
		h, err := pool.Inspect(s.ctx, resource)
		if err == nil && len(h.Waiting) < place {
			err = fmt.Errorf("%d wait", len(h.Waiting))
		}
		return err
	})
	return result
}

// checkWakeUp checks that the waiter listens on each slot's present master, and that the holder's
// Unlock wakes it.
func (s *site) checkWakeUp(l *redlock.Lock, waiter <-chan *redlock.Lock) {
	s.t.Helper()
	await(s.t, patience, func() error {
		for vote := range s.votes {
			channels, err := s.Master(s.slot(vote)).Client().PubSubShardChannels(s.ctx, "*").Result()
			if !strings.Contains(strings.Join(channels, " "), "}"+s.prefix) {
				return fmt.Errorf("nobody listens on the master of vote %d: %v, %v", vote, channels, err)
			}
		}
		return nil
	})
	require.Empty(s.t, waiter, "two owners")
	began := time.Now()
	s.unlock(l)
	next := <-waiter
	require.NotNil(s.t, next, "the waiter got no lock")
	// Without a wake-up the waiter waits until the key would have expired.
	assert.Less(s.t, time.Since(began), s.TTL/4, "the wake-up")
	require.Greater(s.t, next.Fence(), l.Fence())
	s.unlock(next)
}

// sleepy keeps a waiter from polling.
var sleepy = redlock.WithRetry(time.Minute, time.Minute)
