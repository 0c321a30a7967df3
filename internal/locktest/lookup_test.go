package locktest

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

const virtualIP = "10.9.9.9:6379"

var threeSentinels = []string{"10.9.0.1:26379", "10.9.0.2:26379", "10.9.0.3:26379"}

// splitBrain is one client's network, in which a master is replaced but never demoted.
type splitBrain struct {
	old, next *peer.Faulty

	mu        sync.Mutex // guards the fields below
	master    *peer.Faulty
	sentinels [3]peer.Sentinel
	failing   int // so many dials of next will fail
}

func newSplitBrain(ps Peers) *splitBrain {
	ps[1].Flush()
	s := peer.Sentinel{Master: ps[0].Name}
	return &splitBrain{old: ps[0], next: ps[1], master: ps[0], sentinels: [3]peer.Sentinel{s, s, s}}
}

func (b *splitBrain) do(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
}

// promote makes everything lead to the next master, except for what mishap changes.
func (b *splitBrain) promote(mishap func(*splitBrain)) {
	b.do(func() {
		s := peer.Sentinel{Master: b.next.Name, Epoch: 1}
		b.master, b.sentinels = b.next, [3]peer.Sentinel{s, s, s}
		mishap(b)
	})
}

func (b *splitBrain) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if i := slices.Index(threeSentinels, addr); i >= 0 {
		return peer.DialSentinel(ctx, func() (s peer.Sentinel) {
			b.do(func() { s = b.sentinels[i] })
			return s
		})
	}
	var to *peer.Faulty
	b.do(func() {
		to = map[string]*peer.Faulty{b.old.Name: b.old, b.next.Name: b.next, virtualIP: b.master}[addr]
		if to == b.next && b.failing > 0 {
			to, b.failing = nil, b.failing-1
		}
	})
	if to == nil {
		return nil, errors.New("no route to " + addr)
	}
	return to.Dial(ctx, network, addr)
}

// pool returns a pool with one of the clientKinds.
func (b *splitBrain) pool(t *testing.T, kind string, opts ...Option) *Pool {
	options := clientKinds[kind].options(virtualIP)
	fields{"Dialer": b.dial, "ClusterSlots": func(context.Context) (spans []redis.ClusterSlot, _ error) {
		b.do(func() { spans = []redis.ClusterSlot{{Nodes: []redis.ClusterNode{{Addr: b.master.Name}}}} })
		return spans, nil
	}}.set(options)
	if kind != "failover" && kind != "replaced failover" { // go-redis would race on its own fields
		fields{"SentinelAddrs": threeSentinels}.set(options)
	}
	p, err := clientKinds[kind].pool(t, options, append(opts, WithLogger(nil))...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// requireOneOwner replaces the master under a held lock, and lets a rival ask its successor.
func requireOneOwner(t *testing.T, ps Peers, kind string, mishap func(*splitBrain)) {
	b := newSplitBrain(ps)
	b.requireOneOwner(t, b.pool(t, kind), mishap)
}

func (b *splitBrain) requireOneOwner(t *testing.T, p *Pool, mishap func(*splitBrain)) {
	l := mustLock(t, p)
	b.promote(mishap)
	rival := poolOf(t, []*redis.Options{{Addr: b.next.Name, Dialer: b.next.Dial}}, WithLogger(nil))
	var lastWrite time.Duration
	for start := time.Now(); time.Since(start) < guard+2*failover; time.Sleep(time.Second) {
		_, err := rival.TryLock(bg, "a")
		require.False(t, err == nil && l.Valid(), "two owners")
		if time.Since(start) < guard && unlocked(p.TryLock(bg, "b")) == nil {
			lastWrite = time.Since(start)
		}
	}
	require.Less(t, lastWrite, failover, "the old master has voted for too long")
	require.NoError(t, unlocked(rival.TryLock(bg, "c")))
}

func TestEveryKindOfNodeLeavesAMasterThatWasNotDemoted(t *testing.T) {
	for kind, k := range clientKinds {
		if !k.inCluster {
			runOnPeers(t, kind, 2, func(t *testing.T, ps Peers) { requireOneOwner(t, ps, kind, func(*splitBrain) {}) })
		}
	}
}

func TestAFailedLookupIsRepeatedWithinF(t *testing.T) {
	onPeers(t, 2, func(t *testing.T, ps Peers) {
		b := newSplitBrain(ps)
		p := b.pool(t, "plain")
		warm(t, p)
		afterLookups(ps) // the first one comes early
		b.requireOneOwner(t, p, func(b *splitBrain) { b.failing = 1 })
	})
}

func TestAQuietPoolLeavesItsOldMasterWithinAShortF(t *testing.T) {
	for _, f := range []time.Duration{3 * time.Second, 4 * time.Second, 5 * time.Second} {
		for phase := time.Duration(0); phase < f; phase += 700 * time.Millisecond {
			onPeers(t, 2, func(t *testing.T, ps Peers) {
				b := newSplitBrain(ps)
				p := b.pool(t, "plain", WithFailover(f))
				mustLock(t, p)
				time.Sleep(phase)
				b.promote(func(*splitBrain) {})
				time.Sleep(f)
				require.ErrorIs(t, unlocked(p.TryLock(bg, "b")), ErrNoQuorum, "F %v, after %v", f, phase)
			})
		}
	}
}

func TestALookupCostsOneConnectionInTwoThirdsOfF(t *testing.T) {
	onPeers(t, 2, func(t *testing.T, ps Peers) {
		p := newSplitBrain(ps).pool(t, "plain")
		mustLock(t, p)
		time.Sleep(65 * time.Second)
		ps[0].Do(func() { require.InDelta(t, 1+7, ps[0].Dials, 1) })
		require.Zero(t, p.Stats().Nodes[0].Reconnects)
	})
}
