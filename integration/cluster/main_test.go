package cluster

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/timing"
	"github.com/redlock/redlock/internal/voters"
	"github.com/stretchr/testify/require"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "16") // the tests mostly wait; the command line overrides it
	logging.Disable()                   // unreachable servers are expected here
	os.Exit(m.Run())
}

// tick is how often a test looks whether something has happened.
const tick = 100 * time.Millisecond

// times are the settings of a cluster and its clients.
type times struct {
	ttl         time.Duration // also the restart guard
	failover    time.Duration
	nodeTimeout time.Duration // of the cluster
}

var short = times{ttl: 5 * time.Second, failover: 3 * time.Second, nodeTimeout: 1500 * time.Millisecond}

// faultTimes returns the defaults of the library and of Redis if REDLOCK_TEST_DEFAULTS is set.
func faultTimes() times {
	if os.Getenv("REDLOCK_TEST_DEFAULTS") != "" {
		return times{ttl: 30 * time.Second, failover: 15 * time.Second, nodeTimeout: 15 * time.Second}
	}
	return short
}

// wait returns for how long a new master has no vote.
func (d times) wait() time.Duration { return d.ttl + d.failover }

func (d times) options(more ...redlock.Option) []redlock.Option {
	return append([]redlock.Option{redlock.WithTTL(d.ttl), redlock.WithRestartGuard(d.ttl), redlock.WithFailover(d.failover),
		redlock.WithLogger(nil)}, more...)
}

// initialize lets a keyspace grant locks at once.
func initialize(t *testing.T, c *servers.Cluster, prefix string, votes int) {
	description := c.NewClient()
	nodes, err := target.FromClients([]redis.UniversalClient{description}, prefix, votes)
	require.NoError(t, err)
	var clients []*redis.Client
	for _, n := range nodes {
		client := redis.NewClient(n.Options)
		defer client.Close()
		clients = append(clients, client)
	}
	require.NoError(timing.Sensitive(t), voters.InitSlots(t.Context(), clients, target.Slots(nodes), prefix))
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

// await ends the test unless ask returns nil within the limit.
func await(t *testing.T, limit time.Duration, ask func() error) {
	t.Helper()
	deadline := time.Now().Add(limit)
	for err := ask(); err != nil; err = ask() {
		if time.Now().After(deadline) {
			timing.Sensitive(t).Fatalf("after %v: %v", limit, err)
		}
		time.Sleep(tick)
	}
}

func slotOf(prefix string, vote, votes int) int {
	return protocol.SlotOf(protocol.Keyspace(prefix), vote, votes).Number
}
