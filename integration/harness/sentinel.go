package harness

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// Sentinel is nodes of a master and two replicas each. Three Sentinels watch them all, with a
// quorum of two.
type Sentinel struct {
	Timing
	Nodes     int
	MaxLag    time.Duration    // min-replicas-max-lag
	DownAfter time.Duration    // down-after-milliseconds; failover-timeout is twice that
	Provider  servers.Provider // "": the first that is available
}

// Start fails the test without real servers.
func (s Sentinel) Start(t testing.TB) *Site {
	if s.Provider == "" {
		s.Provider = servers.Preferred(t)
	}
	opts := []servers.Option{servers.WithProvider(s.Provider), servers.WithPeers(&servers.PeerNetwork{})}
	sentinels := startSentinels(t, opts)
	site := &Site{Name: fmt.Sprintf("%d nodes (%s) with Sentinel", s.Nodes, s.Provider), Timing: s.Timing, Faults: sentinelFaults()}
	var masters []*redis.Client
	for i := range s.Nodes {
		g := StartGroup(t, 2, s.MaxLag, opts...)
		g.Name, g.sentinels = fmt.Sprint("group-", i), sentinels
		sentinels.watch(t, g, s.DownAfter)
		site.Nodes, site.URLs, masters = append(site.Nodes, g), append(site.URLs, sentinels.url(g)), append(masters, g.Server().Client())
	}
	for _, n := range site.Nodes {
		require.NoError(t, n.AwaitWhole())
	}
	redlocktest.Init(t, masters...)
	return site
}

// sentinelFaults leaves out the faults that make a master seem dead: Sentinels would turn them into
// the failovers that are among these.
func sentinelFaults() (faults []*Fault) {
	for _, name := range []string{"flushall", "script-flush", "client-kill", "out-of-memory", "failover-killed", "failover-frozen", "failover-cut-off"} {
		faults = append(faults, Find(name))
	}
	return faults
}

// Sentinels are the three Sentinels of a site.
type Sentinels struct {
	*servers.Set
	Commands []*redis.SentinelClient
}

// Sentinels returns those that watch the group, or nil.
func (g *Group) Sentinels() *Sentinels { return g.sentinels }

// FailoverOptions returns the options of a client that asks the Sentinels. It still reaches a
// master that is cut off from them.
func (g *Group) FailoverOptions() *redis.FailoverOptions {
	all := slices.Concat(g.Members, g.sentinels.All())
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if s := atPeerAddr(all, addr); s != nil {
			addr = s.Addr()
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return &redis.FailoverOptions{MasterName: g.Name, SentinelAddrs: g.sentinels.addrs(), Dialer: dial}
}

func startSentinels(t testing.TB, opts []servers.Option) *Sentinels {
	s := &Sentinels{Set: servers.Start(t, 3, append(slices.Clone(opts), servers.WithSentinel())...)}
	for _, addr := range s.addrs() {
		c := redis.NewSentinelClient(&redis.Options{Addr: addr})
		t.Cleanup(func() { _ = c.Close() })
		s.Commands = append(s.Commands, c)
	}
	return s
}

// watch makes the Sentinels monitor a group, and its endpoint follow them until the test ends.
func (s *Sentinels) watch(t testing.TB, g *Group, downAfter time.Duration) {
	ctx := t.Context()
	host, port, err := net.SplitHostPort(g.Server().PeerAddr())
	require.NoError(t, err)
	for _, c := range s.Commands {
		require.NoError(t, c.Monitor(ctx, g.Name, host, port, "2").Err())
		require.NoError(t, c.Set(ctx, g.Name, "down-after-milliseconds", fmt.Sprint(downAfter.Milliseconds())).Err())
		require.NoError(t, c.Set(ctx, g.Name, "failover-timeout", fmt.Sprint(2*downAfter.Milliseconds())).Err())
	}
	var following sync.WaitGroup
	t.Cleanup(following.Wait)
	following.Go(func() {
		for Sleep(ctx, 100*time.Millisecond) {
			if master := s.master(ctx, g); master != nil && master != g.Server() {
				g.lead(master)
			}
		}
	})
}

// master returns the member that all Sentinels name, or nil.
func (s *Sentinels) master(ctx context.Context, g *Group) *servers.Server {
	var named []string
	for _, c := range s.Commands {
		addr, err := c.GetMasterAddrByName(ctx, g.Name).Result()
		if err != nil {
			return nil
		}
		named = append(named, net.JoinHostPort(addr[0], addr[1]))
	}
	if len(slices.Compact(named)) > 1 {
		return nil
	}
	return atPeerAddr(g.Members, named[0])
}

// know returns nil if every Sentinel knows the others and all replicas, and finds the master
// healthy.
func (s *Sentinels) know(g *Group) error {
	for _, c := range s.Commands {
		m, err := c.Master(context.Background(), g.Name).Result()
		if m["num-slaves"] != strconv.Itoa(len(g.Members)-1) || m["num-other-sentinels"] != "2" || m["flags"] != "master" {
			return errors.Join(fmt.Errorf("a Sentinel sees %v", m), err)
		}
	}
	return nil
}

func (s *Sentinels) url(g *Group) string {
	addrs := s.addrs()
	return "redis+sentinel://" + addrs[0] + "?" + url.Values{"addr": addrs[1:], "master_name": {g.Name}}.Encode()
}

func (s *Sentinels) addrs() (addrs []string) {
	for _, server := range s.All() {
		addrs = append(addrs, server.Addr())
	}
	return addrs
}

func atPeerAddr(all []*servers.Server, addr string) *servers.Server {
	if i := slices.IndexFunc(all, func(s *servers.Server) bool { return s.PeerAddr() == addr }); i >= 0 {
		return all[i]
	}
	return nil
}
