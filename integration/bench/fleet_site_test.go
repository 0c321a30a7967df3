package bench

import (
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// setUp describes the servers of a fleet. All other settings are the defaults.
type setUp struct {
	nodes      int
	bestEffort bool
	tls        bool // with an RSA-2048 certificate
	replica    bool // one for each node
}

// String returns a label for a table. In the name of a sub-benchmark, spaces become underscores.
func (s setUp) String() string {
	name := map[int]string{1: "one server", 3: "three servers"}[s.nodes]
	if s.bestEffort {
		name = "best effort"
	}
	if s.tls {
		name += ", TLS"
	}
	if s.replica {
		name += ", replica"
	}
	return name
}

// site is a set-up whose servers run, and vote at once. They end with the benchmark.
type site struct {
	setUp
	certificate servers.Certificate
	masters     []*servers.Server
	urls        []string
}

func (s setUp) start(b testing.TB) site {
	started := site{setUp: s}
	if s.tls {
		started.certificate = servers.NewRSACertificate(b, 2048)
	}
	for range s.nodes {
		master, url := started.startServer(b)
		if s.replica {
			started.startReplica(b, url)
		}
		started.masters, started.urls = append(started.masters, master), append(started.urls, url)
	}
	if !s.bestEffort {
		var clients []*redis.Client
		for _, m := range started.masters {
			clients = append(clients, m.Client())
		}
		redlocktest.Init(b, clients...)
	}
	return started
}

func (s site) startServer(b testing.TB, args ...string) (server *servers.Server, url string) {
	own := servers.WithArgs(append(args, "--repl-diskless-sync-delay", "0")...)
	if !s.tls {
		server = servers.Start(b, 1, servers.WithProvider(servers.Processes), own).Server(0)
		return server, server.URL()
	}
	server, addr := servers.StartTLS(b, s.certificate, own)
	return server, "rediss://" + addr + "?skip_verify=true" // a URL cannot name a CA
}

func (s site) startReplica(b testing.TB, masterURL string) {
	host, port, err := net.SplitHostPort(hostPort(b, masterURL))
	require.NoError(b, err)
	replica, _ := s.startServer(b, "--replicaof", host, port)
	require.Eventually(b, func() bool {
		info, err := replica.Replication()
		return err == nil && info["master_link_status"] == "up"
	}, setUpTimeout, 20*time.Millisecond, "the replica does not follow its master")
}
