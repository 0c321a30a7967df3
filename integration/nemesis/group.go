package nemesis

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// Group is a replicated node: a master and two replicas behind one endpoint, as a managed service offers them. New
// connections lead to the current master; open ones stay where they are.
type Group struct {
	Members []*servers.Server

	master   atomic.Pointer[servers.Server]
	endpoint net.Listener
}

// maxLag is the servers' min-replicas-max-lag. Replicas acknowledge once a second, so less would stop healthy masters.
const maxLag = 2 * time.Second

// StartGroup starts a group, and returns once its master takes writes. It ends with the test.
func StartGroup(t testing.TB, opts ...servers.Option) *Group {
	t.Helper()
	set := servers.Start(t, 3, append(slices.Clone(opts), servers.WithPeers(&servers.PeerNetwork{}), servers.WithArgs(
		"--min-replicas-to-write", "1", "--min-replicas-max-lag", strconv.Itoa(int(maxLag/time.Second)),
		"--repl-diskless-sync", "yes", "--repl-diskless-sync-delay", "0"))...)
	endpoint, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("nemesis: %v", err)
	}
	g := &Group{endpoint: endpoint}
	for i := range set.Len() {
		g.Members = append(g.Members, set.Server(i))
	}
	g.master.Store(g.Members[0])

	ctx, cancel := context.WithCancel(context.Background())
	var forwarding sync.WaitGroup // all end with the endpoint and ctx
	forwarding.Go(func() {
		for client, err := endpoint.Accept(); err == nil; client, err = endpoint.Accept() {
			forwarding.Go(func() { forward(ctx, client, g.Master().Addr()) })
		}
	})
	t.Cleanup(func() {
		cancel()
		_ = endpoint.Close()
		forwarding.Wait()
	})
	if err := g.regroup(); err != nil {
		t.Fatalf("nemesis: %v", err)
	}
	return g
}

// Addr returns the host:port of the endpoint.
func (g *Group) Addr() string { return g.endpoint.Addr().String() }

// Master returns the server that was promoted last.
func (g *Group) Master() *servers.Server { return g.master.Load() }

// forward connects a client with a server, until that closes the connection or ctx ends.
func forward(ctx context.Context, client net.Conn, addr string) {
	var requests sync.WaitGroup // ends with the connections
	defer requests.Wait()
	defer client.Close()
	server, err := (&net.Dialer{Timeout: commandTimeout}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	requests.Go(func() {
		_, _ = io.Copy(server, client)
		_ = server.(*net.TCPConn).CloseWrite() // a frozen server still executes what it has received
	})
	_, _ = io.Copy(client, server)
}

func (g *Group) replicas() []*servers.Server {
	return slices.DeleteFunc(slices.Clone(g.Members), func(s *servers.Server) bool { return s == g.Master() })
}

// promote makes one replica the master, and the other one follow it. The old master is not told.
func (g *Group) promote() error {
	replicas := g.replicas()
	if err := do(replicas[0], "REPLICAOF", "NO", "ONE"); err != nil {
		return err
	}
	g.master.Store(replicas[0])
	return g.follow(replicas[1])
}

func (g *Group) follow(replica *servers.Server) error {
	host, port, err := net.SplitHostPort(g.Master().PeerAddr())
	if err != nil {
		return err
	}
	return do(replica, "REPLICAOF", host, port)
}

// regroup makes all other members follow the master, and waits until it counts them as good replicas.
func (g *Group) regroup() error {
	for _, replica := range g.replicas() {
		if err := g.follow(replica); err != nil {
			return err
		}
	}
	const patience = 30 * time.Second
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		info, err := replication(g.Master())
		// A negative lag, after the clock was set back, would let an old master go on for that much longer.
		if info["min_slaves_good_slaves"] == "2" && !strings.Contains(info["slave0"]+info["slave1"], "lag=-") {
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("%s lacks a replica after %v: %v, %v", g.Master().Addr(), patience, info, err)
		}
	}
}

// replication returns the fields of a server's INFO replication.
func replication(s *servers.Server) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	sections, err := s.Client().InfoMap(ctx, "replication").Result()
	return sections["Replication"], err
}
