package locktest

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// This file has the servers and the faults for the table of outages.

// outageRoundTrip is the round-trip time to the servers that fail, while they are well.
const outageRoundTrip = time.Millisecond

// outageSetUp is a deployment, and the part of it that fails.
type outageSetUp struct {
	name       string
	start      func(*testing.T) *outageSite
	minority   bool // a quorum is left
	bestEffort bool
}

// outageSite is a set-up whose servers vote.
type outageSite struct {
	faulty Peers        // the servers of a pool's first nodes
	way    atomic.Int32 // the netFault on the way to them
	dial   target       // reaches every server
	open   func(dial target, opts ...Option) (*Pool, error)
}

// pool returns a pool that is not connected yet, and its way to the faulty servers.
func (s *outageSite) pool(t *testing.T, opts ...Option) (*Pool, *uplink) {
	w := new(uplink)
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !slices.ContainsFunc(s.faulty, func(x *peer.Faulty) bool { return x.Name == addr }) {
			return s.dial(ctx, network, addr)
		}
		w.fault.Store(s.way.Load())
		return w.to(s.dial)(ctx, network, addr)
	}
	open := func([]*redis.Client, ...Option) (*Pool, error) { return s.open(dial, opts...) }
	return fakepool.StartPool(t, open, nil, new(Clock)), w
}

func plainServers(nodes, faulty int, mode ...Option) func(*testing.T) *outageSite {
	return func(t *testing.T) *outageSite {
		ps := NewPeers(t, nodes)
		markFounded(t, ps, mode)
		byName := func(ctx context.Context, network, addr string) (net.Conn, error) {
			return ps[slices.IndexFunc(ps, func(x *peer.Faulty) bool { return x.Name == addr })].Dial(ctx, network, addr)
		}
		return &outageSite{faulty: ps[:faulty], dial: byName, open: func(dial target, opts ...Option) (*Pool, error) {
			clients := ClientOptions(ps)
			for _, o := range clients {
				o.Dialer = dial
			}
			return New(fakepool.NewClients(t, clients), append(opts, mode...)...)
		}}
	}
}

// sentinelGroup is a master with min-replicas-to-write, which its Sentinels do not replace.
func sentinelGroup(t *testing.T) *outageSite {
	b := newSplitBrain(Peers{newGroups(t, 1)[0].master, NewPeer(t, 1)})
	markFounded(t, Peers{b.old}, nil)
	return &outageSite{faulty: Peers{b.old}, dial: b.dial, open: func(dial target, opts ...Option) (*Pool, error) {
		client := NewFailoverClient(&redis.FailoverOptions{MasterName: masterName, SentinelAddrs: threeSentinels, Dialer: dial})
		return NewUniversal([]redis.UniversalClient{closedAtTheEnd(t, client)}, opts...)
	}}
}

// firstShardOf is a cluster with so many votes. The master of the first vote fails only for
// clients, so the cluster does not replace it.
func firstShardOf(votes int) func(*testing.T) *outageSite {
	return func(t *testing.T) *outageSite {
		c := newShards(t, 3, votes)
		c.found()
		return &outageSite{faulty: Peers{c.master(0).Faulty}, dial: c.Dial, open: func(dial target, opts ...Option) (*Pool, error) {
			return c.open(dial, c.Addrs(), opts...)
		}}
	}
}

// outageKind is a way in which servers fail.
type outageKind struct {
	name     string
	fault    outageFault
	answers  bool // the servers still grant locks
	restarts bool // they come back as new processes

	// Unless they are 0, these replace recoversWithin and handshakesPerMinute.
	recovers   time.Duration
	handshakes int
}

// outageFault begins an outage, and returns the function that ends it.
type outageFault func(*outageSite) (end func())

func onEach(begin, end func(*peer.Faulty)) outageFault {
	return func(s *outageSite) func() {
		s.faulty.each(begin)
		return func() { s.faulty.each(end) }
	}
}

// onTheWay is a fault of new connections. toOpen does the same to the open ones.
func onTheWay(f netFault, toOpen func(Peers)) outageFault {
	return func(s *outageSite) func() {
		s.way.Store(int32(f))
		toOpen(s.faulty)
		return func() { s.way.Store(int32(passes)) }
	}
}

func paused(mode peer.PauseMode) outageFault {
	return onEach(func(x *peer.Faulty) { x.Pause(mode) }, (*peer.Faulty).Unpause)
}

func slowBy(d time.Duration) outageFault {
	return func(s *outageSite) func() {
		s.faulty.delay(d)
		return func() { s.faulty.delay(outageRoundTrip) }
	}
}

func refusing(reply string, commands ...string) outageFault {
	return func(s *outageSite) func() {
		for _, command := range commands {
			s.faulty.fail(command, reply)
		}
		return func() { s.faulty.locked(func(x *peer.Faulty) { clear(x.Errs) }) }
	}
}

// The commands and scripts that real servers refuse in each state.
var (
	writes       = []string{"set", "del", "pexpire", "hset", "hdel", "zadd", "zrem"}
	whileLoading = []string{"lock", "mark", "guard", "script load", "get", "hget", "hmget", "hgetall", "hset", "wait", "cluster nodes", "cluster slots"}
	allButLogins = append([]string{"time", "info", "publish", "spublish", "subscribe", "ssubscribe"}, whileLoading...)
)

var swallowing = onEach(func(x *peer.Faulty) { x.SetBlackHole(true) }, func(x *peer.Faulty) { x.SetBlackHole(false) })

func restart(ps Peers) { ps.each(func(x *peer.Faulty) { x.Reboot(true) }) }

func loading(s *outageSite) (end func()) {
	defer restart(s.faulty)
	return refusing("LOADING Redis is loading the dataset in memory", whileLoading...)(s)
}

func refusedLogin(s *outageSite) (end func()) {
	defer s.faulty.cut()
	return refusing("NOAUTH Authentication required.", append([]string{"hello"}, allButLogins...)...)(s)
}
