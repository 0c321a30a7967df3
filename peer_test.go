package redlock

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/peer"
	"github.com/stretchr/testify/require"
)

func newPeer(t *testing.T, i int) *peer.Faulty {
	p := peer.NewFaulty(fmt.Sprintf("10.0.0.%d:6379", i+1))
	t.Cleanup(p.Stop)
	return p
}

func newPeers(t *testing.T, n int) []*peer.Faulty {
	ps := make([]*peer.Faulty, n)
	for i := range ps {
		ps[i] = newPeer(t, i)
	}
	t.Cleanup(func() { // once the pools are closed: what a server was still to answer is no goroutine of theirs
		var slowest time.Duration
		for _, x := range ps {
			x.Do(func() { slowest = max(slowest, x.Delay+x.Lag) })
		}
		time.Sleep(slowest)
	})
	return ps
}

// testPool is a pool over peers whose clock is virtual, closed by the test's end. It has the default options, restart guard included.
// New peers get a keyspace that is already in use, see markFounded.
func testPool(t *testing.T, ps []*peer.Faulty, opts ...Option) *Pool {
	t.Helper()
	p := newOpenPool(t, ps, opts...)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func newOpenPool(t *testing.T, ps []*peer.Faulty, opts ...Option) *Pool {
	t.Helper()
	return newOpenPoolAt(t, ps, &suspendClock{}, opts...)
}

// newPoolAt is testPool with a second clock that the test can move on its own.
func newPoolAt(t *testing.T, ps []*peer.Faulty, c *suspendClock, opts ...Option) *Pool {
	t.Helper()
	p := newOpenPoolAt(t, ps, c, opts...)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func newOpenPoolAt(t *testing.T, ps []*peer.Faulty, c *suspendClock, opts ...Option) *Pool {
	t.Helper()
	o, need := poolSettings(t, len(ps), opts)
	markFounded(ps, o, need)
	return start(clientOptions(ps), o, need, c.clock())
}

// foundingPool is like testPool, but leaves new peers as `redlock init` does: the pool has to give them their votes.
func foundingPool(t *testing.T, ps []*peer.Faulty, opts ...Option) *Pool {
	t.Helper()
	o, need := poolSettings(t, len(ps), opts)
	p := start(clientOptions(ps), o, need, new(suspendClock).clock())
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func poolSettings(t *testing.T, nodes int, opts []Option) (o *poolOptions, need int) {
	t.Helper()
	o, err := newPoolOptions(opts)
	require.NoError(t, err)
	need, err = o.quorum.of(nodes)
	require.NoError(t, err)
	return o, need
}

// markFounded makes new peers vote, as if a pool with these settings had used them before. It changes nothing unless all of them are new.
func markFounded(ps []*peer.Faulty, o *poolOptions, need int) {
	const cleared = "redlock/2 cleared"
	if o.guard == 0 || slices.ContainsFunc(ps, func(p *peer.Faulty) bool { return !strings.HasPrefix(p.Marker(), cleared) }) {
		return
	}
	settings := fmt.Sprintf("redlock/2 n=%d k=%d guard=%d failover=%d stripes=%d", len(ps), need, o.guard.Milliseconds(), o.failover.Milliseconds(), fence.Stripes)
	for _, p := range ps {
		if run, ok := strings.CutPrefix(p.Marker(), cleared); ok { // a peer may be listed twice
			p.Do(func() { p.Fields["marker"] = settings + run + " votes" })
		}
	}
}

// suspendClock is virtual time, and a clock that runs on while that stands still.
type suspendClock struct {
	ahead atomic.Int64
	hook  func() time.Duration // when set, read at every reading
}

func (c *suspendClock) jump(d time.Duration) { c.ahead.Add(int64(d)) }

// suspend is a jump during which the peers' clocks run on, as they do while a client's machine sleeps.
func (c *suspendClock) suspend(d time.Duration, ps []*peer.Faulty) {
	synctest.Wait() // no reading of the clocks falls between the steps
	c.jump(d)
	for _, p := range ps {
		p.Step(d)
	}
}

func (c *suspendClock) clock() clock.Clock {
	epoch := time.Now()
	return clock.From(clock.Source{Missed: new(atomic.Int64), Boot: func() time.Duration {
		d := time.Since(epoch) + time.Duration(c.ahead.Load())
		if c.hook != nil {
			d += c.hook()
		}
		return d
	}})
}

// clientOptions are what a user's clients of the peers would have.
func clientOptions(ps []*peer.Faulty) []*redis.Options {
	var all []*redis.Options
	for _, p := range ps {
		all = append(all, p.Options())
	}
	return all
}

// owners counts the peers on which key holds the token.
func owners(ps []*peer.Faulty, key, token string) int {
	n := 0
	for _, p := range ps {
		if p.Owner(key) == token {
			n++
		}
	}
	return n
}

// dropKeys deletes a peer's lock keys. Unlike a flush it leaves the marker, so the peer keeps its vote.
func dropKeys(p *peer.Faulty) { p.Do(func() { clear(p.Keys) }) }

// leftovers counts the keys on all peers.
func leftovers(ps []*peer.Faulty) int {
	n := 0
	for _, p := range ps {
		p.Do(func() { n += p.Live() })
	}
	return n
}
