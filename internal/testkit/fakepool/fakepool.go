// Package fakepool starts a pool on fake servers, with a clock that a test can move.
//
// It does not import redlock, so that the tests within that package can use it too.
package fakepool

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/testkit/coarse"
	"github.com/redlock/redlock/internal/testkit/peer"
	"github.com/stretchr/testify/require"
)

// Peers are fake servers, in the order of a pool's nodes.
type Peers = []*peer.Faulty

// NewPeer starts fake server number i, until the test ends. It is as `redlock init` leaves a
// server.
func NewPeer(t *testing.T, i int) *peer.Faulty {
	p := peer.NewFaulty(fmt.Sprintf("10.0.0.%d:6379", i+1))
	t.Cleanup(p.Stop)
	return p
}

// NewPeers starts n fake servers, until the test ends.
func NewPeers(t *testing.T, n int) Peers {
	ps := make(Peers, n)
	for i := range ps {
		ps[i] = NewPeer(t, i)
	}
	return ps
}

// ClientOptions returns the options that a user's clients of the peers would have.
func ClientOptions(ps Peers) []*redis.Options {
	var all []*redis.Options
	for _, p := range ps {
		all = append(all, &redis.Options{Addr: p.Name, Dialer: p.Dial})
	}
	return all
}

var starting sync.Mutex // guards clock.Simulate

// StartPool returns a pool that reads the clock c, and closes it when the test ends. newPool is
// redlock.New.
func StartPool[P io.Closer, O any](t *testing.T, newPool func([]*redis.Client, ...O) (P, error), nodes []*redis.Options, c *Clock, opts ...O) P {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	clock.Simulate = c.source
	defer func() { clock.Simulate = nil }()
	p, err := newPool(NewClients(t, nodes), opts...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// NewClients returns a client for each node, and closes them when the test ends.
func NewClients(t *testing.T, nodes []*redis.Options) []*redis.Client {
	var clients []*redis.Client
	for _, o := range nodes {
		// Without this, NewClient looks Addr up in the DNS.
		o.MaintNotificationsConfig = goredis.NoNotifications()
		client := redis.NewClient(o)
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	return clients
}

// Clock is a pool's boot clock, which counts suspension. It follows virtual time, and a test can
// move it on its own.
type Clock struct {
	Hook  func() time.Duration // if set, its result is added to every reading
	Wall  time.Duration        // how far the machine's time of day is ahead
	Tick  time.Duration        // if set, all of the pool's clocks advance in ticks of this length
	ahead atomic.Int64
}

// Jump steps the clock by d.
func (c *Clock) Jump(d time.Duration) { c.ahead.Add(int64(d)) }

// Suspend is a jump during which the peers' clocks run on, as they do while a client's machine
// sleeps.
func (c *Clock) Suspend(d time.Duration, ps Peers) {
	synctest.Wait() // no reading of the clocks falls between the steps
	c.Jump(d)
	for _, p := range ps {
		p.Step(d)
	}
}

func (c *Clock) source() clock.Source {
	epoch, ticks := time.Now(), &coarse.Clock{Tick: c.Tick}
	mono := func() time.Duration {
		d := time.Since(epoch)
		return d - ticks.Lag(d)
	}
	wall := func() time.Time { return epoch.Add(mono() + c.Wall) }
	return clock.Source{Tick: c.Tick, Missed: new(atomic.Int64), Mono: mono, Wall: wall, Boot: func() time.Duration {
		d := mono() + time.Duration(c.ahead.Load())
		if c.Hook != nil {
			d += c.Hook()
		}
		return d
	}}
}
