package harness

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
)

// Group is a replicated node: a master and two replicas behind one endpoint, as a managed service offers them. New
// connections lead to the current master; open ones stay where they are.
type Group struct {
	Members []*servers.Server
	hardware

	master   atomic.Pointer[servers.Server]
	endpoint string
}

// StartGroup starts a group, and returns once its master takes writes. maxLag is its min-replicas-max-lag. It ends with the test.
func StartGroup(t testing.TB, maxLag time.Duration, opts ...servers.Option) *Group {
	t.Helper()
	set := servers.Start(t, 3, append(slices.Clone(opts), servers.WithPeers(&servers.PeerNetwork{}),
		servers.WithMinReplicas(1, maxLag), servers.WithArgs("--repl-diskless-sync", "yes"))...)
	g := &Group{Members: set.All()}
	g.master.Store(g.Members[0])
	g.endpoint = servers.Endpoint(t, g.Server)
	if err := g.AwaitWhole(); err != nil {
		t.Fatalf("harness: %v", err)
	}
	return g
}

// Addr returns the host:port of the endpoint.
func (g *Group) Addr() string { return g.endpoint }

// Server returns the server that was promoted last.
func (g *Group) Server() *servers.Server { return g.master.Load() }

// Replicas returns all other members.
func (g *Group) Replicas() []*servers.Server {
	return slices.DeleteFunc(slices.Clone(g.Members), func(s *servers.Server) bool { return s == g.Server() })
}

// Promote makes one replica the master, and the other one follow it. The old master is not told.
func (g *Group) Promote() error {
	replicas := g.Replicas()
	if err := replicas[0].Promote(); err != nil {
		return err
	}
	g.master.Store(replicas[0])
	return replicas[1].Follow(g.Server())
}

// AwaitWhole makes all other members follow the master, and waits until it counts them as good replicas.
func (g *Group) AwaitWhole() error {
	for _, replica := range g.Replicas() {
		if err := replica.Follow(g.Server()); err != nil {
			return err
		}
	}
	const patience = time.Minute
	for began := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		info, err := g.Server().Replication()
		// A negative lag, after the clock was set back, would let an old master go on for that much longer.
		if info["min_slaves_good_slaves"] == "2" && !strings.Contains(info["slave0"]+info["slave1"], "lag=-") {
			return nil
		}
		if time.Since(began) > patience {
			return fmt.Errorf("%s lacks a replica after %v: %v, %v", g.Server().Addr(), patience, info, err)
		}
	}
}
