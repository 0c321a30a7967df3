package harness

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// keyPrefix is the library's default, which all clients of a run use.
const keyPrefix = "lock:"

// Topology is a way to deploy servers.
type Topology interface {
	// Start returns once the servers are up. They end with the test.
	Start(t testing.TB) *Site
}

// Site is a topology that has been started.
type Site struct {
	Name string
	Timing
	Nodes  []Node   // one for each vote
	URLs   []string // for redlock.Open, in any process
	Fresh  bool     // the keyspace is not initialized, so the nodes must first wait for their votes
	Faults []*Fault // of its servers
}

// Start makes a site a topology of its own, for tests that need its servers before a run.
func (s *Site) Start(testing.TB) *Site { return s }

// Node is what casts one vote.
type Node interface {
	// Server returns the present master, or nil if there is none. Several goroutines call it, also
	// during faults.
	Server() *servers.Server
	// AwaitWhole returns once the master has its replicas.
	AwaitWhole() error
}

// Standalone is independent nodes, each of which clients reach at one address.
type Standalone struct {
	Timing
	Nodes      int
	Replicated int           // how many of them, from the last, are a Group
	Replicas   int           // of each of those; 0: two
	MaxLag     time.Duration // their min-replicas-max-lag
	RoundTrip  time.Duration // between clients and nodes

	Provider servers.Provider // "": the first that is available
	Clocks   bool             // each server has a clock of its own, unless it is a container
	// Disks means that the first nodes, a majority, keep an append-only file, and the others their
	// last snapshot.
	Disks   bool
	Fresh   bool // see Site
	Options []servers.Option
}

// Plain returns five servers with all that faults may need.
func Plain(t Timing) Standalone { return Standalone{Timing: t, Nodes: 5, Clocks: true, Disks: true} }

// Containers is Plain, with each server in a container.
func Containers(t Timing) Standalone {
	s := Plain(t)
	s.Provider = servers.Containers
	return s
}

// Replicated is Plain, with replicas for three of the nodes. It raises the failover time to 3 s,
// the least that the library supports with replicas. They acknowledge once a second, so a shorter
// lag would stop healthy masters.
func Replicated(t Timing) Standalone {
	s := Plain(t)
	s.Replicated, s.MaxLag, s.Failover = 3, 2*time.Second, max(t.Failover, 3*time.Second)
	return s
}

// Start fails the test without real servers.
func (s Standalone) Start(t testing.TB) *Site {
	if s.Provider == "" {
		s.Provider = servers.Preferred(t)
	}
	site := &Site{
		Name: fmt.Sprintf("%d nodes (%s), %d of them replicated", s.Nodes, s.Provider, s.Replicated), Timing: s.Timing,
		Nodes: make([]Node, s.Nodes), URLs: make([]string, s.Nodes), Fresh: s.Fresh, Faults: ServerFaults,
	}
	masters := make([]*redis.Client, s.Nodes)
	err := concurrently(s.Nodes, func(i int) error {
		node, addr := s.startNode(t, i)
		site.Nodes[i], site.URLs[i], masters[i] = node, withHost(node.Server().URL(), s.distant(t, addr)), node.Server().Client()
		return nil
	})
	if err != nil && t.Skipped() {
		t.SkipNow()
	}
	require.NoError(t, err)
	if !s.Fresh {
		redlocktest.Init(t, masters...)
	}
	return site
}

func (s Standalone) startNode(t testing.TB, i int) (node Node, addr string) {
	opts := append(slices.Clone(s.Options), servers.WithProvider(s.Provider))
	has := hardware{clock: s.Clocks && s.Provider == servers.Processes, network: s.Provider == servers.Containers}
	if has.clock {
		opts = append(opts, servers.WithClock())
	}
	switch {
	case s.Disks && i <= s.Nodes/2:
		has.disk, opts = aof, append(opts, servers.WithAOF(), servers.WithArgs("--appendfsync", "everysec"))
	case s.Disks:
		has.disk, opts = snapshot, append(opts, servers.WithRDB())
	}
	if i < s.Nodes-s.Replicated {
		server := servers.Start(t, 1, opts...).Server(0)
		return single{server, has}, server.Addr()
	}
	g := StartGroup(t, cmp.Or(s.Replicas, 2), s.MaxLag, opts...)
	g.hardware = has
	return g, g.Addr()
}

// distant returns an address that leads to addr, a round trip away.
func (s Standalone) distant(t testing.TB, addr string) string {
	if s.RoundTrip == 0 {
		return addr
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(relay.Serve(l, relay.To(func() string { return addr }), relay.Fixed(s.RoundTrip/2)))
	return l.Addr().String()
}

// single is a node without replicas.
type single struct {
	server *servers.Server
	hardware
}

func (s single) Server() *servers.Server { return s.server }
func (s single) AwaitWhole() error       { return nil }

// hardware is what a node's servers offer to faults.
type hardware struct {
	disk    disk
	clock   bool // it can be set
	network bool // it can be unplugged
}

// disk is the data that a server finds when it is started again.
type disk int

const (
	noDisk   disk = iota
	aof           // all that it has answered
	snapshot      // its last SAVE
)

func (h hardware) describe() hardware { return h }

// hardwareOf returns the hardware that a node embeds, if any.
func hardwareOf(n Node) hardware {
	if has, ok := n.(interface{ describe() hardware }); ok {
		return has.describe()
	}
	return hardware{}
}

// Host returns the host:port of a URL that a server has made.
func Host(serverURL string) string {
	u, _ := url.Parse(serverURL)
	return u.Host
}

func withHost(serverURL, host string) string {
	u, _ := url.Parse(serverURL)
	u.Host = host
	return u.String()
}
