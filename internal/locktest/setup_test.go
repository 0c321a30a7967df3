package locktest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	. "github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/testkit/fakepool"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/stretchr/testify/require"
)

// The documented defaults and limits.
const (
	defaultTTL         = 30 * time.Second
	defaultNodeTimeout = 250 * time.Millisecond
	neededNodeTimeout  = 3 * time.Second
	dialTimeout        = 5 * time.Second
	guard              = 30 * time.Second
	restAfter          = time.Minute          // an idle pool closes its connections
	longest            = 365 * 24 * time.Hour // of every duration in an option
)

var bg = context.Background()

// patient are the options of the few pools that run in real time: a busy machine must not make them time out.
var patient = []Option{WithTTL(4 * time.Minute), WithRestartGuard(4 * time.Minute), WithNodeTimeout(time.Minute), WithLogger(nil)}

// impatient makes a short delay a timeout, also of nodes that the quorum needs.
var impatient = WithNodeTimeout(defaultNodeTimeout)

// bubble runs a test in virtual time: a goroutine left behind fails it.
func bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// runInBubble is bubble in a subtest.
func runInBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { bubble(t, f) })
}

// inBubbles runs a subtest in virtual time for each case.
func inBubbles[K ~string, V any](t *testing.T, cases map[K]V, f func(*testing.T, K, V)) {
	for name, c := range cases {
		t.Run(string(name), func(t *testing.T) { bubble(t, func(t *testing.T) { f(t, name, c) }) })
	}
}

// onPeers runs a test in virtual time, with n new peers.
func onPeers(t *testing.T, n int, f func(*testing.T, Peers)) {
	t.Helper()
	bubble(t, func(t *testing.T) { f(t, NewPeers(t, n)) })
}

// runOnPeers is onPeers in a subtest.
func runOnPeers(t *testing.T, name string, n int, f func(*testing.T, Peers)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { onPeers(t, n, f) })
}

// timeout returns a ctx that ends after d, or with the test.
func timeout(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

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

// foundingPool is like testPool, but leaves new peers as `redlock init` does: the pool has to give them their votes.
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

// markFounded makes new peers vote, as if a pool with these options had used them before. It changes nothing unless all of them are new.
// The marker comes from spare peers, so the test's own see no request, and may have faults already.
func markFounded(t *testing.T, ps Peers, opts []Option) {
	t.Helper()
	const cleared = "redlock/2 cleared"
	if slices.ContainsFunc(ps, func(p *peer.Faulty) bool { return !strings.HasPrefix(p.Marker(), cleared) }) {
		return
	}
	spare := NewPeers(t, len(ps))
	founder := foundingPool(t, spare, append(slices.Clip(opts), WithLogger(nil), WithObserver(Observer{}))...)
	mustLock(t, founder)
	_ = founder.Close()
	voter := slices.IndexFunc(spare, func(p *peer.Faulty) bool { return strings.HasSuffix(p.Marker(), " votes") })
	if voter < 0 { // a pool without a restart guard writes no marker
		return
	}
	settings, _, _ := strings.Cut(spare[voter].Marker(), " run=")
	for _, p := range ps {
		if run, ok := strings.CutPrefix(p.Marker(), cleared); ok { // a peer may be listed twice
			p.Do(func() { p.Fields["marker"] = settings + run + " votes" })
		}
	}
}

// mustLock locks the resource "a".
func mustLock(t *testing.T, p *Pool, opts ...LockOption) *Lock {
	t.Helper()
	return mustAcquire(t, p, "a", opts...)
}

func mustAcquire(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.Lock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

func mustTryLock(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.TryLock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

func mustRLock(t *testing.T, p *Pool, resource string, opts ...LockOption) *Lock {
	t.Helper()
	l, err := p.RLock(bg, resource, opts...)
	require.NoError(t, err)
	return l
}

// lockMany locks n resources, whose names are the prefix and a number.
func lockMany(t *testing.T, p *Pool, prefix string, n int, opts ...LockOption) (locks []*Lock) {
	t.Helper()
	for i := range n {
		locks = append(locks, mustAcquire(t, p, fmt.Sprint(prefix, i), opts...))
	}
	return locks
}

// requireHeld checks that a try fails because another has the lock.
func requireHeld(t *testing.T, p *Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, ErrHeld)
}

// requireNoQuorum checks that a try fails because too few nodes vote.
func requireNoQuorum(t *testing.T, p *Pool, resource string) {
	t.Helper()
	_, err := p.TryLock(bg, resource)
	require.ErrorIs(t, err, ErrNoQuorum)
}

// lockWithin waits for "a".
func lockWithin(p *Pool, d time.Duration, opts ...LockOption) (*Lock, error) {
	ctx, cancel := context.WithTimeout(bg, d)
	defer cancel()
	return p.Lock(ctx, "a", append(opts, WithRetry(time.Second/2, time.Second))...)
}

func lockAndUnlock(t *testing.T, p *Pool, resource string) {
	t.Helper()
	require.NoError(t, mustAcquire(t, p, resource).Unlock(bg))
}

func unlocked(l *Lock, err error) error {
	if err != nil {
		return err
	}
	return l.Unlock(bg)
}

// warm connects every node and waits until nothing is under way.
func warm(t *testing.T, p *Pool) {
	t.Helper()
	require.NoError(t, mustLock(t, p).Unlock(bg))
	synctest.Wait()
}

// warmOthers connects the nodes whatever they say.
func warmOthers(t *testing.T, p *Pool) {
	t.Helper()
	_, _ = p.TryLock(bg, "another", WithLease(time.Second))
	synctest.Wait()
}

func undoPending(p *Pool) int {
	n := 0
	for _, s := range p.Stats().Nodes {
		n += s.UndoPending
	}
	return n
}

// grants returns which of p's nodes, ps, grant a free resource.
func grants(t *testing.T, p *Pool, ps Peers, resource string) (granted []bool) {
	t.Helper()
	l, err := p.TryLock(bg, resource)
	if err != nil {
		require.ErrorAs(t, err, new(*QuorumError))
		refused := scenario.NodeReasons(t, err)
		for _, n := range p.Stats().Nodes {
			granted = append(granted, refused[n.Node] == "")
		}
		return granted
	}
	time.Sleep(10 * time.Millisecond) // for the last votes
	counted := 0
	for i, n := range p.Stats().Nodes {
		granted = append(granted, ps[i].Owner("lock:"+resource) == l.Token())
		if granted[i] && n.Votes {
			counted++
		}
	}
	require.Equal(t, counted-(len(ps)+1)/2, l.Margin(), "the pool counts these grants: %v", granted)
	require.NoError(t, l.Unlock(bg))
	time.Sleep(10 * time.Millisecond)
	return granted
}

// occupyNodes takes a lock of so many keys that a near node gets no other request before it has answered.
func occupyNodes(p *Pool) error {
	_, err := p.TryMultiLock(bg, strings.Split("BCDEFGHIJKLMNOPQRSTUVWXYZ", ""))
	return err
}
