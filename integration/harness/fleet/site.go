package fleet

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/harness"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// A URL cannot name a CA, so no client verifies the certificate. That saves the servers nothing.
const skipVerify = "skip_verify=true"

// unverified is redsync's config. It names the groups, so that its handshakes cost what ours do.
func unverified() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519MLKEM768, tls.X25519}}
}

// Topology starts servers that show a certificate. They end with the test.
type Topology func(testing.TB, servers.Certificate) *Site

// Site is a topology that has been started. Unlike a [harness.Site] it has no proxies, which would
// accept dials in a server's place, and take processor time from the pools.
type Site struct {
	masters  []*servers.Server // one for each node
	replicas []*servers.Server // of the first master
	all      []*servers.Server // Sentinels included

	urls    []string
	options []redlock.Option
	connect func() []redis.UniversalClient // returns new clients for redsync

	dialsOfKilled int64 // what servers had counted when they were killed
}

// BestEffort is one server, whose pools have WithBestEffort.
func BestEffort(t testing.TB, cert servers.Certificate) *Site {
	s := standalone(t, cert, 1)
	s.options = []redlock.Option{redlock.WithBestEffort()}
	return s
}

// ThreeServers is three independent servers.
func ThreeServers(t testing.TB, cert servers.Certificate) *Site {
	s := standalone(t, cert, 3)
	redlocktest.Init(t, s.masters[0].Client(), s.masters[1].Client(), s.masters[2].Client())
	return s
}

func standalone(t testing.TB, cert servers.Certificate, n int) *Site {
	masters, addrs := startServers(t, cert, n)
	s := &Site{masters: masters, all: masters}
	for _, addr := range addrs {
		s.urls = append(s.urls, "rediss://"+addr+"?"+skipVerify)
	}
	s.connect = func() (conns []redis.UniversalClient) {
		for _, addr := range addrs {
			conns = append(conns, redis.NewClient(&redis.Options{Addr: addr, TLSConfig: unverified()}))
		}
		return conns
	}
	return s
}

// Cluster is three shards with a replica each. We have three votes on it, and redsync has one.
func Cluster(t testing.TB, cert servers.Certificate) *Site {
	const votes = 3
	spec := servers.ClusterSpec{Shards: votes, Replicas: 1, TLS: true, Certificate: &cert}
	c := servers.StartCluster(t, spec, servers.WithArgs("--cluster-require-full-coverage", "no"))
	redlocktest.InitUniversal(t, "lock:", votes, c.NewClient())
	s := &Site{urls: []string{c.URL(votes) + "&" + skipVerify}}
	for _, m := range c.All() {
		s.all = append(s.all, m.Server)
	}
	s.masters, s.replicas = s.all[:votes], s.all[votes:votes+1]
	s.connect = func() []redis.UniversalClient {
		o := &redis.ClusterOptions{Addrs: c.Addrs(), TLSConfig: unverified()}
		return []redis.UniversalClient{redis.NewClusterClient(o)}
	}
	return s
}

const masterName = "locks"

// Sentinel is one node: a master and two replicas under three Sentinels.
func Sentinel(t testing.TB, cert servers.Certificate) *Site {
	replicated := servers.WithMinReplicas(1, 10*time.Second)
	masters, masterAddrs := startServers(t, cert, 1, replicated)
	host, port, err := net.SplitHostPort(masterAddrs[0])
	require.NoError(t, err)
	replicas, _ := startServers(t, cert, 2, replicated, servers.WithArgs("--replicaof", host, port))
	awaitFields(t, masters[0].Replication, map[string]string{"min_slaves_good_slaves": "2"})
	sentinels, addrs := startServers(t, cert, 3, servers.WithSentinel())
	monitor(t, sentinels, host, port)
	redlocktest.Init(t, masters[0].Client())

	query := url.Values{"addr": addrs[1:], "master_name": {masterName}}
	return &Site{
		masters: masters, replicas: replicas, all: slices.Concat(masters, replicas, sentinels),
		urls: []string{"rediss+sentinel://" + addrs[0] + "?" + query.Encode() + "&" + skipVerify},
		connect: func() []redis.UniversalClient {
			return []redis.UniversalClient{redis.NewFailoverClient(&redis.FailoverOptions{
				MasterName: masterName, SentinelAddrs: addrs, TLSConfig: unverified(),
			})}
		},
	}
}

// monitor returns once the Sentinels can replace the master. No stall is long enough for that.
func monitor(t testing.TB, sentinels []*servers.Server, host, port string) {
	ctx := t.Context()
	var clients []*redis.SentinelClient
	for _, s := range sentinels {
		c := redis.NewSentinelClient(&redis.Options{Addr: s.Addr()})
		defer c.Close()
		require.NoError(t, c.Monitor(ctx, masterName, host, port, "2").Err())
		require.NoError(t, c.Set(ctx, masterName, "down-after-milliseconds", "10000").Err())
		require.NoError(t, c.Set(ctx, masterName, "failover-timeout", "10000").Err())
		clients = append(clients, c)
	}
	for _, c := range clients {
		view := func() (map[string]string, error) { return c.Master(ctx, masterName).Result() }
		awaitFields(t, view, map[string]string{"num-slaves": "2", "num-other-sentinels": "2"})
	}
}

func startServers(
	t testing.TB, cert servers.Certificate, n int, opts ...servers.Option,
) (all []*servers.Server, addrs []string) {
	for range n {
		s, addr := servers.StartTLS(t, cert, opts...)
		all, addrs = append(all, s), append(addrs, addr)
	}
	return all, addrs
}

func awaitFields(t testing.TB, read func() (map[string]string, error), want map[string]string) {
	require.NoError(t, harness.Poll(time.Minute, func() error {
		got, err := read()
		for name, value := range want {
			if got[name] != value {
				err = errors.Join(err, fmt.Errorf("%s is %q, not %q", name, got[name], value))
			}
		}
		return err
	}))
}
