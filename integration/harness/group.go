package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/stretchr/testify/require"
)

// groupPatience bounds each change of a group's roles.
const groupPatience = 2 * time.Minute

// Group is a replicated node: a master and its replicas behind one endpoint, as a managed service
// offers them. New connections lead to the current master; open ones stay where they are.
type Group struct {
	Members []*servers.Server // this group is set at the start, then read-only
	Name    string            // by which Sentinels know it
	hardware
	endpoint  string
	maxLag    time.Duration
	sentinels *Sentinels // nil: faults promote replicas by hand

	mu    sync.Mutex // guards the field below
	terms []term     // oldest first
}

// term is the time for which the endpoint leads to one master.
type term struct {
	since  time.Time
	master *servers.Server
}

// StartGroup starts a group, and returns once it is whole. maxLag is its min-replicas-max-lag. It
// ends with the test.
func StartGroup(t testing.TB, replicas int, maxLag time.Duration, opts ...servers.Option) *Group {
	t.Helper()
	set := servers.Start(t, 1+replicas, slices.Concat([]servers.Option{servers.WithPeers(&servers.PeerNetwork{}),
		servers.WithMinReplicas(1, maxLag), servers.WithArgs("--repl-diskless-sync", "yes")}, opts)...)
	g := &Group{Members: set.All(), maxLag: maxLag}
	g.lead(g.Members[0])
	g.endpoint = servers.Endpoint(t, g.Server)
	require.NoError(t, g.AwaitWhole())
	return g
}

// Addr returns the host:port of the endpoint.
func (g *Group) Addr() string { return g.endpoint }

// Server returns the master to which the endpoint leads.
func (g *Group) Server() *servers.Server { return g.masterAt(time.Now()) }

// Replicas returns all other members.
func (g *Group) Replicas() []*servers.Server { return g.except(g.Server()) }

// Replace returns once a replica has taken the place of old, which is not told. Sentinels do that
// by themselves if they miss it.
func (g *Group) Replace(old *servers.Server) error {
	if g.sentinels != nil {
		return Poll(groupPatience, func() error {
			if g.Server() == old {
				return errors.New("the Sentinels have not replaced " + old.Addr())
			}
			return nil
		})
	}
	next := g.except(old)[0]
	return errors.Join(g.promote(next), follow(next, g.except(old, next)))
}

// AwaitWhole waits until the master counts all other members as good replicas. Without Sentinels it
// first makes them follow it.
func (g *Group) AwaitWhole() error {
	if g.sentinels != nil {
		return Poll(groupPatience, func() error { return errors.Join(g.whole(), g.sentinels.know(g)) })
	}
	if err := follow(g.Server(), g.Replicas()); err != nil {
		return err
	}
	return Poll(groupPatience, g.whole)
}

func (g *Group) whole() error {
	info, err := g.Server().Replication()
	// A negative lag, after the clock was set back, would let an old master go on for that much
	// longer.
	if info["min_slaves_good_slaves"] != strconv.Itoa(len(g.Members)-1) || strings.Contains(fmt.Sprint(info), "lag=-") {
		return fmt.Errorf("%s lacks a replica: %v, %v", g.Server().Addr(), info, err)
	}
	return nil
}

// promote makes a replica the master, and tells no other member.
func (g *Group) promote(next *servers.Server) error {
	err := next.Promote()
	if err == nil {
		g.lead(next)
	}
	return err
}

func follow(master *servers.Server, replicas []*servers.Server) error {
	return concurrently(len(replicas), func(i int) error { return replicas[i].Follow(master) })
}

func (g *Group) except(some ...*servers.Server) []*servers.Server {
	return slices.DeleteFunc(slices.Clone(g.Members), func(s *servers.Server) bool { return slices.Contains(some, s) })
}

// lead points the endpoint at a master.
func (g *Group) lead(master *servers.Server) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.terms = append(g.terms, term{time.Now(), master})
}

func (g *Group) masterAt(when time.Time) *servers.Server {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, t := range slices.Backward(g.terms) {
		if !t.since.After(when) {
			return t.master
		}
	}
	return g.terms[0].master
}

// client returns a client whose DNS cache is out of date by lag. One without a lag asks the
// Sentinels, if there are any.
func (g *Group) client(lag time.Duration) *redis.Client {
	if g.sentinels != nil && lag == 0 {
		return redis.NewFailoverClient(g.FailoverOptions())
	}
	return redis.NewClient(&redis.Options{Addr: g.endpoint, Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, g.masterAt(time.Now().Add(-lag)).Addr())
	}})
}
