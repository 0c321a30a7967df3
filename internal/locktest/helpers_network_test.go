package locktest

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// target is where a name leads.
type target func(ctx context.Context, network, addr string) (net.Conn, error)

// zone resolves the host names of a pool's nodes.
type zone struct {
	peers Peers

	mu      sync.Mutex
	targets [][]target // by node; several take turns
	conns   [][]net.Conn
}

// newZone returns a zone in which each name leads to its peer.
func newZone(ps Peers) *zone {
	z := &zone{peers: ps, conns: make([][]net.Conn, len(ps))}
	for _, x := range ps {
		z.targets = append(z.targets, []target{x.Dial})
	}
	return z
}

func (z *zone) pool(t *testing.T, opts ...Option) *Pool {
	opts = append(opts, WithLogger(nil))
	markFounded(t, z.peers, opts)
	var nodes []*redis.Options
	for i := range z.peers {
		nodes = append(nodes, &redis.Options{Addr: fmt.Sprintf("redis-%d.test:6379", i), Dialer: z.dialer(i)})
	}
	return poolOf(t, nodes, opts...)
}

func (z *zone) dialer(i int) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		z.mu.Lock()
		dial := z.targets[i][0]
		z.targets[i] = append(z.targets[i][1:], dial)
		z.mu.Unlock()
		c, err := dial(ctx, network, addr)
		if err == nil {
			z.mu.Lock()
			defer z.mu.Unlock()
			z.conns[i] = append(z.conns[i], c)
		}
		return c, err
	}
}

// point changes where name i leads. Its connections stay.
func (z *zone) point(i int, to ...target) {
	synctest.Wait()
	z.mu.Lock()
	defer z.mu.Unlock()
	z.targets[i] = to
}

// move is point, but cuts the name's connections.
func (z *zone) move(i int, to ...target) {
	z.point(i, to...)
	z.mu.Lock()
	defer z.mu.Unlock()
	for _, c := range z.conns[i] {
		_ = c.Close()
	}
}

func noSuchHost(_ context.Context, _, addr string) (net.Conn, error) {
	return nil, &net.DNSError{Err: "no such host", Name: addr, IsNotFound: true}
}

func hanging(ctx context.Context, _, _ string) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// belated makes a name lose every race for a server.
func belated(dial target) target { return delayed(time.Millisecond, dial) }

func delayed(d time.Duration, dial target) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case <-time.After(d):
			return dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// dialedBy has a pool's clients dial in their own way.
func dialedBy(t *testing.T, ps Peers, opts func(i int) redis.Options, more ...Option) *Pool {
	t.Helper()
	var nodes []*redis.Options
	for i, x := range ps {
		o := opts(i)
		o.Addr = x.Name
		if o.Dialer == nil {
			o.Dialer = x.Dial
		}
		nodes = append(nodes, &o)
	}
	p, err := New(fakepool.NewClients(t, nodes), more...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// slowDialer takes its time, as TCP, TLS and name servers do at a distance.
func slowDialer(x *peer.Faulty, d time.Duration) relay.Dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		select {
		case <-time.After(d):
			return x.Dial(ctx, network, addr)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// netFault is what a network does to new connections.
type netFault int32

const (
	passes       netFault = iota
	dropsPackets          // a SYN is lost
	hasNoDNS
	portClosed
	hangsUp  // as a sidecar does without its server
	swallows // a proxy accepts, and passes nothing on
)

// uplink is the way from a pool to its servers.
type uplink struct {
	fault    atomic.Int32
	lookup   atomic.Int64 // how long DNS takes; 0 if dials do not ask it
	dials    atomic.Int32
	accepted atomic.Int32 // TCP connections, each of which would cost a TLS handshake
}

func (w *uplink) set(f netFault) { w.fault.Store(int32(f)) }

func (w *uplink) setLookup(d time.Duration) { w.lookup.Store(int64(d)) }

func (w *uplink) setFor(f netFault, d time.Duration) {
	w.set(f)
	time.AfterFunc(d, func() { w.set(passes) })
}

func (w *uplink) to(dial target) target {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		w.dials.Add(1)
		if takes := time.Duration(w.lookup.Load()); takes > 0 {
			if err := peer.Resolve(ctx, takes); err != nil {
				return nil, err
			}
		}
		fault := netFault(w.fault.Load())
		switch fault {
		case dropsPackets:
			return peer.LoseSYN(ctx, network, addr)
		case portClosed:
			return nil, peer.Connect(ctx, func() error { return syscall.ECONNREFUSED })
		case hasNoDNS:
			return nil, &net.DNSError{Err: "server misbehaving", Name: addr}
		}
		_ = peer.Connect(ctx, func() error { w.accepted.Add(1); return nil })
		switch fault {
		case hangsUp:
			near, far := net.Pipe()
			return near, far.Close()
		case swallows:
			return hanging(ctx, network, addr)
		}
		return dial(ctx, network, addr)
	}
}

// pool returns a pool that is not connected yet.
func (w *uplink) pool(t *testing.T, ps Peers, opts ...Option) *Pool {
	markFounded(t, ps, opts)
	dialer := func(i int) redis.Options { return redis.Options{Dialer: w.to(ps[i].Dial)} }
	return dialedBy(t, ps, dialer, append(opts, WithLogger(nil))...)
}

// onNetwork runs a test in virtual time for each kind of pool. All its servers are behind w.
func onNetwork(t *testing.T, f func(t *testing.T, w *uplink, ps Peers, p *Pool)) {
	for name, s := range withoutQuorum {
		if s.faulty == s.nodes {
			runOnPeers(t, name, s.nodes, func(t *testing.T, ps Peers) {
				w := new(uplink)
				f(t, w, ps, w.pool(t, ps, s.option))
			})
		}
	}
	runOnPeers(t, "Sentinel", 2, func(t *testing.T, ps Peers) {
		w := new(uplink)
		f(t, w, ps[:1], sentinelPoolBy(t, w.to(newSplitBrain(ps).dial)))
	})
	runInBubble(t, "cluster", func(t *testing.T) {
		w, c := new(uplink), newShards(t, 3, 1)
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()[:1], Dialer: w.to(c.Dial)})
		f(t, w, c.peers(), bestEffortPoolOf(t, client))
	})
}

func sentinelPoolBy(t *testing.T, dial target) *Pool {
	return bestEffortPoolOf(t, NewFailoverClient(&redis.FailoverOptions{MasterName: "locks", SentinelAddrs: threeSentinels, Dialer: dial}))
}
