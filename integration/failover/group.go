// Package failover starts Redis masters with replicas and Sentinels, and makes them fail over in every way that is
// known from operation. Meanwhile clients use locks on them: a holder, a rival for the same lock, and others.
// docs/verification.md says how to run it and how to read its output.
package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/timing"
	"github.com/stretchr/testify/require"
)

// Settings are the settings of a group's servers and Sentinels, by their names in redis.conf and sentinel.conf.
type Settings struct {
	Replicas        int
	MinReplicas     int           // min-replicas-to-write
	MaxLag          time.Duration // min-replicas-max-lag; whole seconds
	DownAfter       time.Duration // down-after-milliseconds
	FailoverTimeout time.Duration // failover-timeout
}

// Group is one master with its replicas: one node for a lock.
type Group struct {
	Name string // this group is set by startGroups, then read-only

	t        testing.TB
	members  []*servers.Server
	watch    *watch   // nil: only the test promotes replicas
	endpoint endpoint // leads to the master
}

// startGroups starts n groups. Three Sentinels watch them all, with a quorum of two, unless byHand. It returns once each
// master has its replicas and the Sentinels know of them.
func startGroups(t testing.TB, n int, s Settings, byHand bool, opts ...servers.Option) []*Group {
	t.Helper()
	peers := &servers.PeerNetwork{}
	opts = append(opts, servers.WithPeers(peers))

	// 1. Servers.
	size := 1 + s.Replicas
	set := servers.Start(t, n*size, append(opts, servers.WithMinReplicas(s.MinReplicas, s.MaxLag))...)
	groups := make([]*Group, n)
	for i := range groups {
		g := &Group{Name: "group-" + string(rune('a'+i)), t: t, members: set.All()[i*size:][:size]}
		g.endpoint.lead(g.members[0])
		g.follow(g.members[0])
		groups[i] = g
	}
	for _, g := range groups {
		g.awaitWhole()
	}

	// 2. Sentinels. They find the replicas by asking the master.
	if !byHand {
		w := startWatch(t, set, opts...)
		for _, g := range groups {
			g.watch = w
			w.add(t, g, s)
		}
		w.awaitAgreement(t, groups, s)
	}
	return groups
}

// Master returns the server to which the group's endpoint leads.
func (g *Group) Master() *servers.Server { return g.endpoint.at(time.Now()) }

// follow makes all members replicas of master, but for the given ones.
func (g *Group) follow(master *servers.Server, except ...*servers.Server) {
	g.t.Helper()
	for _, m := range g.members {
		if m != master && !slices.Contains(except, m) {
			require.NoError(g.t, m.Follow(master))
		}
	}
}

// replicaOf returns a member that is not the given one.
func (g *Group) replicaOf(master *servers.Server) *servers.Server {
	for _, m := range g.members {
		if m != master {
			return m
		}
	}
	return nil
}

// awaitWhole returns once all other members are replicas of the master and have its data.
func (g *Group) awaitWhole() {
	g.t.Helper()
	await(g.t, time.Minute, g.Name+" is whole", func() error {
		info, err := g.Master().Replication()
		if err != nil {
			return err
		}
		online := 0
		for name, value := range info {
			if strings.HasPrefix(name, "slave") && strings.Contains(value, "state=online") {
				online++
			}
		}
		if info["role"] != "master" || online != len(g.members)-1 {
			return fmt.Errorf("%s is a %s with %d replicas", g.Master().Addr(), info["role"], online)
		}
		return nil
	})
}

// awaitPromotion returns the member that has become master, beside the old one.
func (g *Group) awaitPromotion(old *servers.Server) (promoted *servers.Server) {
	g.t.Helper()
	await(g.t, time.Minute, "a replica of "+g.Name+" is promoted", func() error {
		for _, m := range g.members {
			if m == old {
				continue
			}
			if info, err := m.Replication(); err == nil && info["role"] == "master" {
				promoted = m
				return nil
			}
		}
		return errors.New("all are replicas")
	})
	return promoted
}

// has returns whether the server holds the lock of that name.
func has(s *servers.Server, resource string) bool {
	return s.Client().Exists(context.Background(), "lock:"+resource).Val() == 1
}

// await calls ask until that returns nil. If that takes longer than bound, it fails the test with ask's last error.
func await(t testing.TB, bound time.Duration, what string, ask func() error) {
	t.Helper()
	if err := poll(bound, ask); err != nil {
		timing.Sensitive(t).Fatalf("not within %v: %s: %v", bound, what, err)
	}
}

// poll calls ask until that returns nil. After bound it returns ask's last error.
func poll(bound time.Duration, ask func() error) error {
	pause := time.NewTicker(20 * time.Millisecond)
	defer pause.Stop()
	for end := time.Now().Add(bound); ; <-pause.C {
		over := !time.Now().Before(end)
		if err := ask(); err == nil || over {
			return err
		}
	}
}
