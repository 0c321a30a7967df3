package locktest

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/relay"
	"github.com/stretchr/testify/require"
)

// patient are the options of the few pools that run in real time: a busy machine must not make them
// time out.
var patient = []Option{WithTTL(4 * time.Minute), WithRestartGuard(4 * time.Minute), WithNodeTimeout(time.Minute), WithLogger(nil)}

// impatient makes a short delay a timeout, also of nodes that the quorum needs.
var impatient = WithNodeTimeout(defaultNodeTimeout)

// testPool returns a pool over peers. New peers get a keyspace that is already in use.
func testPool(t *testing.T, ps Peers, opts ...Option) *Pool {
	t.Helper()
	return newPoolAt(t, ps, new(Clock), opts...)
}

// warmPool is testPool with every node connected.
func warmPool(t *testing.T, ps Peers, opts ...Option) *Pool {
	t.Helper()
	p := testPool(t, ps, opts...)
	warm(t, p)
	return p
}

// newPoolAt is testPool with a clock that the test can move.
func newPoolAt(t *testing.T, ps Peers, c *Clock, opts ...Option) *Pool {
	t.Helper()
	markFounded(t, ps, opts)
	return fakepool.StartPool(t, New, ClientOptions(ps), c, opts...)
}

// foundingPool is like testPool, but leaves new peers as `redlock init` does: the pool has to give
// them their votes.
func foundingPool(t *testing.T, ps Peers, opts ...Option) *Pool {
	t.Helper()
	return poolOf(t, ClientOptions(ps), opts...)
}

// guarded is a pool that looks after its nodes' memory. They have no replicas.
func guarded(t *testing.T, ps Peers, opts ...Option) *Pool {
	return foundingPool(t, ps, append([]Option{WithRestartGuard(guard), WithFailover(0)}, opts...)...)
}

// poolOf is foundingPool for a test that sets client options.
func poolOf(t *testing.T, nodes []*redis.Options, opts ...Option) *Pool {
	t.Helper()
	return fakepool.StartPool(t, New, nodes, new(Clock), opts...)
}

// bestEffort returns the options of a pool that fails the test if it gives advice.
func bestEffort(t *testing.T) []Option {
	return []Option{WithBestEffort(), WithLogger(nil), WithObserver(Observer{Warning: func(e Event) {
		if e.Node != "" || e.Nodes > 0 { // tests make several pools for one keyspace
			t.Errorf("advice: %v", e.Err)
		}
	}})}
}

func bestEffortPool(t *testing.T, ps Peers) *Pool { return foundingPool(t, ps, bestEffort(t)...) }

func bestEffortPoolOf(t *testing.T, client redis.UniversalClient) *Pool {
	p, err := NewUniversal([]redis.UniversalClient{client}, WithBestEffort(), WithLogger(nil))
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = p.Close(), client.Close() })
	return p
}

// commandPool names no guard, like a command without --guard.
func commandPool(t *testing.T, ps Peers) *Pool { return foundingPool(t, ps, WithFailover(0)) }

// slowPools returns the pools of two processes on five nodes with a round trip.
func slowPools(t *testing.T) (ps Peers, p, other *Pool) {
	t.Helper()
	ps = NewPeers(t, 5)
	slowly(ps)
	return ps, testPool(t, ps), testPool(t, ps)
}

// farPool is a pool whose every byte needs so long each way.
func farPool(t *testing.T, ps Peers, way time.Duration) *Pool {
	all := ClientOptions(ps)
	for _, s := range all {
		s.Dialer = relay.Distant(s.Dialer, relay.Fixed(way))
	}
	t.Cleanup(func() { time.Sleep(time.Second + 2*way) }) // for the relays to drain
	return poolOf(t, all)
}

// poolAt returns a connected pool with this round-trip time to every node. It has not waited yet,
// so it has no subscriptions.
func poolAt(t *testing.T, ps Peers, roundTrip time.Duration, opts ...Option) *Pool {
	p := newPoolAway(t, ps, roundTrip, new(Clock), opts...)
	lockAndUnlock(t, p, "warm-up")
	time.Sleep(roundTrip)
	return p
}

// newPoolAway is poolAt before the pool has connected.
func newPoolAway(t *testing.T, ps Peers, roundTrip time.Duration, c *Clock, opts ...Option) *Pool {
	markFounded(t, ps, opts)
	nodes := ClientOptions(ps)
	for _, o := range nodes {
		o.Dialer = relay.Distant(o.Dialer, relay.Fixed(roundTrip/2))
	}
	t.Cleanup(func() { time.Sleep(time.Second + roundTrip) }) // for the relays to drain
	return fakepool.StartPool(t, New, nodes, c, opts...)
}

// zonedPools returns n connected pools. Each node is 2 ms nearer to some of them, so that
// simultaneous calls split the vote.
func zonedPools(t *testing.T, ps Peers, n int, oneWay time.Duration, opts ...Option) (pools []*Pool) {
	markFounded(t, ps, opts)
	t.Cleanup(func() { time.Sleep(time.Second) }) // for the bytes under way
	zones := min(n, len(ps))
	for i := range n {
		nodes := ClientOptions(ps)
		for j, o := range nodes {
			latency := oneWay
			if i%zones != j%zones {
				latency += 2 * time.Millisecond
			}
			o.Dialer = relay.Distant(o.Dialer, relay.Fixed(latency))
		}
		pools = append(pools, poolOf(t, nodes, opts...))
		lockAndUnlock(t, pools[i], fmt.Sprint("warm", i))
	}
	time.Sleep(100 * time.Millisecond)
	return pools
}

// fleetOf returns pools that have connected together.
func fleetOf(t *testing.T, size int, dial target) (pools []*Pool) {
	var ready sync.WaitGroup
	for range size {
		p := poolOf(t, []*redis.Options{{Addr: virtualIP, Dialer: dial}}, WithBestEffort(), WithLogger(nil))
		ready.Go(func() { _ = p.Ready(timeout(t, dialTimeout)) })
		pools = append(pools, p)
	}
	ready.Wait()
	return pools
}

// setUp is a pool's servers and options, and how many of the servers fail.
type setUp struct {
	nodes, faulty int
	option        Option
}

// withoutQuorum are set-ups whose quorum needs a faulty server.
var withoutQuorum = map[string]setUp{
	"best effort":    {1, 1, WithBestEffort()},
	"one of one":     {1, 1, nil},
	"two of three":   {3, 2, nil},
	"three of three": {3, 3, nil},
}

// warm connects every node and waits until nothing is under way.
func warm(t *testing.T, p *Pool) {
	t.Helper()
	l := mustLock(t, p)
	synctest.Wait() // or Unlock could drop the acquire of a node that the quorum did not need
	require.NoError(t, l.Unlock(bg))
	synctest.Wait()
}

// warmOthers connects the nodes whatever they say.
func warmOthers(t *testing.T, p *Pool) {
	t.Helper()
	_, _ = p.TryLock(bg, "another", WithLease(time.Second))
	synctest.Wait()
}

// busy keeps a pool connected, by a lock that must last until the test ends.
func busy(t *testing.T, p *Pool) *Pool {
	l := mustAcquire(t, p, fmt.Sprintf("%p", p))
	t.Cleanup(func() { require.NoError(t, l.Err(), "a held lock is lost") })
	synctest.Wait()
	return p
}

// crashPool ends a pool without a word to the peers, after what is under way has arrived.
func crashPool(ps Peers, p *Pool) {
	time.Sleep(100 * time.Millisecond)
	ps.refuse()
	_ = p.Close()
	ps.accept()
}

func undoPending(p *Pool) int {
	n := 0
	for _, s := range p.Stats().Nodes {
		n += s.UndoPending
	}
	return n
}

// threeOrBestEffort returns three nodes with the restart guard, or one without, and makes pools
// for them that are connected and log nothing.
func threeOrBestEffort(t *testing.T, guarded bool) (ps Peers, newPool func() *Pool) {
	if guarded {
		ps = NewPeers(t, 3)
		return ps, func() *Pool { return warmPool(t, ps, WithLogger(nil)) }
	}
	ps = blankPeers(t, 1)
	return ps, func() *Pool {
		p := foundingPool(t, ps, WithBestEffort(), WithLogger(nil))
		warm(t, p)
		return p
	}
}
