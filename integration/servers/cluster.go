package servers

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/url"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Slots is the number of hash slots of a cluster.
const Slots = 16384

// defaultNodeTimeout is the server's default for cluster-node-timeout.
const defaultNodeTimeout = 15 * time.Second

// ClusterSpec describes a Redis Cluster.
type ClusterSpec struct {
	Shards      int           // with equal ranges of slots
	Replicas    int           // of each shard
	NodeTimeout time.Duration // cluster-node-timeout; 0: the server's default, 15 s
	TLS         bool          // for clients, the bus and replication
	Certificate *Certificate  // for TLS; nil: a new one
	// Cuts means that all traffic passes proxies, so that members can be cut off. It needs Linux.
	Cuts bool
}

// Cluster is a Redis Cluster of processes. A method that cannot do its work fails the test and ends
// the calling goroutine.
type Cluster struct {
	// Set by StartCluster, then read-only.
	t       testing.TB
	spec    ClusterSpec
	cfg     config
	cert    *Certificate // nil without TLS
	cuts    *switchboard // nil without Cuts
	members []*Member
}

// Member is one server of a cluster. After [Server.Restart] it has its identity and its slots, but
// no data. [Server.Client] reaches it without TLS and through every cut.
type Member struct {
	*Server
	cluster *Cluster
	id      string
	port    int    // announced to clients
	bus     int    // announced to other members
	source  string // the IP address from which it dials other members; "" without Cuts

	retired atomic.Bool
}

// WithUser adds an ACL user that outlasts restarts. rule is in the syntax of ACL SETUSER.
func WithUser(name, password, rule string) Option {
	return WithArgs(append([]string{"--user", name, "on", ">" + password}, strings.Fields(rule)...)...)
}

// StartCluster starts an empty cluster and returns once it is whole, after about three seconds. It
// ends with the test. See [NeedsClusters] for when the test is skipped.
func StartCluster(t testing.TB, spec ClusterSpec, opts ...Option) *Cluster {
	t.Helper()
	NeedsClusters(t)
	c := &Cluster{t: t, spec: spec, cfg: config{name: t.Name()}}
	for _, opt := range opts {
		opt(&c.cfg)
	}
	if spec.TLS {
		c.cert = cmp.Or(spec.Certificate, new(NewCertificate(t)))
	}
	if spec.Cuts {
		if runtime.GOOS != "linux" {
			t.Skip("needs the addresses 127.0.1.x")
		}
		c.cuts = newSwitchboard(t)
	}
	for i := range spec.Shards * (1 + spec.Replicas) {
		c.members = append(c.members, c.startMember(i, opts))
	}
	c.form()
	return c
}

// NeedsClusters skips the test without redis-server processes of version 7 or later.
func NeedsClusters(t testing.TB) {
	t.Helper()
	s := Start(t, 1, WithProvider(NeedsProcesses(t))).Server(0)
	defer s.Kill()
	if s.RedisVersion() < 700 {
		Differs(t, "a cluster is refused")
	}
}

func (c *Cluster) startMember(i int, opts []Option) *Member {
	m := &Member{cluster: c, bus: c.reservePort()}
	args := []string{"--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(m.bus), "--cluster-announce-ip", "127.0.0.1",
		"--cluster-config-file", filepath.Join(c.t.TempDir(), "nodes.conf"), "--repl-diskless-sync-delay", "0",
		"--cluster-allow-replica-migration", "no", "--cluster-replica-validity-factor", "0"}
	if c.spec.NodeTimeout > 0 {
		args = append(args, "--cluster-node-timeout", strconv.FormatInt(c.spec.NodeTimeout.Milliseconds(), 10))
	}
	if c.cfg.password != "" {
		args = append(args, "--masterauth", c.cfg.password)
	}
	announce := "--cluster-announce-port"
	if c.cert != nil {
		m.port, announce = c.reservePort(), "--cluster-announce-tls-port"
		args = append(append(args, c.cert.serverArgs(m.port)...), "--tls-cluster", "yes")
	}
	var front, bus *gate
	if c.cuts != nil {
		m.source = "127.0.1." + strconv.Itoa(i+1)
		front, bus = c.cuts.newGate(m.source), c.cuts.newGate(m.source)
		args = append(args, "--bind-source-addr", m.source, announce, strconv.Itoa(front.port()),
			"--cluster-announce-bus-port", strconv.Itoa(bus.port()))
	}

	m.Server = Start(c.t, 1, slices.Concat([]Option{WithProvider(Processes), WithArgs(args...)}, opts)...).Server(0)
	m.port = cmp.Or(m.port, m.node.(*process).port)
	if c.cuts != nil {
		front.open(m.port)
		bus.open(m.bus)
		m.port, m.bus = front.port(), bus.port()
	}
	m.id = m.do("CLUSTER", "MYID").(string)
	return m
}

func (c *Cluster) reservePort() int {
	port, err := freePort()
	if err != nil {
		c.t.Fatalf("servers: %v", err)
	}
	c.t.Cleanup(func() { releasePort(port) })
	return port
}

// form makes the first members masters and the others their replicas. The masters get the highest
// epochs: a replica announces its master's, and Valkey may ignore that for good if it is lower than
// the one that the member had before.
func (c *Cluster) form() {
	c.t.Helper()
	n := c.spec.Shards
	for i, m := range c.members {
		m.do("CLUSTER", "SET-CONFIG-EPOCH", len(c.members)-i)
		if i < n {
			m.do("CLUSTER", "ADDSLOTSRANGE", i*Slots/n, (i+1)*Slots/n-1)
		}
	}
	c.await("the members know each other", c.introduce)
	for i, m := range c.members[n:] {
		m.do("CLUSTER", "REPLICATE", c.members[i%n].id)
	}
	c.AwaitWhole()
}

// All returns the members: first those that began as masters, in the order of their slots.
func (c *Cluster) All() []*Member { return slices.Clone(c.members) }

// Addrs returns each member's [Member.Addr].
func (c *Cluster) Addrs() []string {
	var addrs []string
	for _, m := range c.members {
		addrs = append(addrs, m.Addr())
	}
	return addrs
}

// URL returns the cluster's URL, with all members as seeds and with the password, if there is one.
// votes of 0 is left out.
func (c *Cluster) URL(votes int) string {
	addrs := c.Addrs()
	u := url.URL{Scheme: "redis+cluster", Host: addrs[0]}
	if c.cert != nil {
		u.Scheme = "rediss+cluster"
	}
	if c.cfg.password != "" {
		u.User = url.UserPassword("", c.cfg.password)
	}
	query := url.Values{"addr": addrs[1:]}
	if votes > 0 {
		query.Set("votes", strconv.Itoa(votes))
	}
	u.RawQuery = query.Encode()
	return u.String()
}

// Options returns new options for a client of the cluster.
func (c *Cluster) Options() *redis.ClusterOptions {
	o := &redis.ClusterOptions{Addrs: c.Addrs(), Password: c.cfg.password}
	if c.cert != nil {
		o.TLSConfig = &tls.Config{RootCAs: c.cert.Roots}
	}
	return o
}

// NewClient returns a new client of the cluster. It is closed with the test.
func (c *Cluster) NewClient() *redis.ClusterClient {
	client := redis.NewClusterClient(c.Options())
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// CAFile returns the path of the certificate that clients must trust. It needs TLS.
func (c *Cluster) CAFile() string { return c.cert.File }

// ID returns the member's node ID.
func (m *Member) ID() string { return m.id }

// Addr returns the host:port that the member announces to clients.
func (m *Member) Addr() string { return loopback(m.port) }

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// do sends a command that must succeed.
func (m *Member) do(args ...any) any {
	m.t.Helper()
	reply, err := m.client.Do(context.Background(), args...).Result()
	if err != nil {
		m.t.Fatalf("servers: %v on %s: %v", args, m.Addr(), err)
	}
	return reply
}
