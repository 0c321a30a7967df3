package sim

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/clock"
)

// pool is one of the pools that a client has in its life.
type pool struct {
	*redlock.Pool
	c     *client
	label string // in its tokens and in the queues

	answered    moment       // a call has last got its answer
	refuses     moment       // Close or Shutdown is called
	closes      moment       // from then on it may end its locks
	closed      moment       // that call has returned
	unconfirmed atomic.Bool  // ... with releases unconfirmed: keys may stay until they expire
	sawClock    moment       // it has last reported a wrong clock
	running     atomic.Int64 // functions under its locks
}

// moment is a point in virtual time. The zero moment never comes.
type moment struct{ at atomic.Pointer[time.Time] }

func (m *moment) in(d time.Duration) { at := time.Now().Add(d); m.at.Store(&at) }

func (m *moment) never() { m.at.Store(nil) }

// ago is negative while the moment has not come.
func (m *moment) ago() time.Duration {
	if at := m.at.Load(); at != nil {
		return time.Since(*at)
	}
	return -clock.Forever
}

func (p *pool) isClosed() bool { return p.closes.ago() >= 0 }

// begin makes a new pool. It knows nothing that the previous pool has seen. The previous pool keeps
// its locks.
func (c *client) begin() {
	if c.w.plan.BestEffort {
		c.beginWith(redlock.WithBestEffort())
	} else {
		c.beginWith(redlock.WithRestartGuard(c.guard))
	}
}

// beginWith is begin with another option for the restart guard.
func (c *client) beginWith(guard redlock.Option) {
	clients, options := c.servers()
	for _, r := range clients {
		defer r.Close() // the pool makes its own connections
	}
	w, p := c.w, &pool{c: c}
	if c.polls() {
		options = append(options, redlock.WithPolling(w.plan.pollPause()/5, w.plan.pollPause()))
	}
	if w.plan.setsTimeout() {
		options = append(options, redlock.WithNodeTimeout(w.plan.NodeTimeout))
	}
	w.check.mu.Lock() // also for clock.Simulate
	defer w.check.mu.Unlock()
	clock.Simulate = c.machine.clocks
	defer func() { clock.Simulate = nil }()
	p.label = fmt.Sprintf("%s#%d", c.name, len(w.pools))
	var err error
	p.Pool, err = c.newPool(clients, append(options, redlock.WithTTL(w.plan.TTL),
		redlock.WithQuorum(redlock.AtLeast(c.need)), guard, redlock.WithFailover(c.failover),
		redlock.WithRetry(w.plan.Retry, 10*w.plan.Retry), redlock.WithLabel(p.label), redlock.WithLogger(nil),
		redlock.WithObserver(redlock.Observer{ClockStepped: func(e redlock.Event) {
			w.logf("%s sees a wrong clock: %s %v", c.name, e.Node, e.Err)
			p.sawClock.in(0)
		}, Lost: func(e redlock.Event) { w.check.observedLoss(p, e) }}))...)
	if err != nil {
		panic(err)
	}
	w.pools = append(w.pools, p)
	c.pool.Store(p)
}

func (c *client) newPool(clients []redis.UniversalClient, opts ...redlock.Option) (*redlock.Pool, error) {
	if !c.rotates {
		return redlock.NewUniversal(clients, opts...)
	}
	var funcs []redlock.ClientFunc
	for _, l := range c.spelling.arrange(c.links[:c.nodes]) {
		funcs = append(funcs, func(context.Context) (redis.UniversalClient, error) {
			r := c.via(l)
			return r, r.Close()
		})
	}
	return redlock.NewFunc(funcs, opts...)
}

func (c *client) polls() bool { return c.index < c.w.plan.Polling }

// servers returns the client's list, and the options that go with it.
func (c *client) servers() (all []redis.UniversalClient, _ []redlock.Option) {
	if cluster := c.w.cluster; cluster != nil {
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			return c.links[slices.IndexFunc(c.links, func(l *link) bool { return l.h.name == addr })].dial(ctx, network, addr)
		}
		r := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs(), Dialer: dial, Protocol: 2, MaintNotificationsConfig: noMaintenance()})
		return append(all, r), []redlock.Option{redlock.WithClusterVotes(c.nodes)}
	}
	for _, l := range c.spelling.arrange(c.links[:c.nodes]) {
		all = append(all, c.via(l))
	}
	return all, nil
}

// redis returns a client that uses this link.
func (l *link) redis() *redis.Client {
	return redis.NewClient(&redis.Options{Addr: l.c.spelling.address(l.h), Dialer: l.dial, Protocol: 2, MaintNotificationsConfig: noMaintenance()})
}

// noMaintenance keeps a client from looking a host's name up in the real DNS.
func noMaintenance() *maintnotifications.Config {
	return &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
}

// redeploy ends the client's pool in the background, and then makes a new one. It returns false if
// that is not possible now.
func (c *client) redeploy(grace time.Duration) bool {
	p := c.pool.Load()
	if p.refuses.ago() >= 0 || c.machine.standing() > 0 || c.gone() {
		return false
	}
	p.refuses.in(0)
	c.w.callers.Go(func() {
		p.end(grace)
		c.machine.thaw()
		c.begin()
	})
	return true
}

// end calls Shutdown with a grace period, or Close if there is none.
func (p *pool) end(grace time.Duration) {
	w := p.c.w
	w.logf("  ! %s ends its pool within %v", p.c.name, grace)
	w.check.look() // the last deadlines that its handles show
	p.closes.in(grace)
	var err error
	if grace > 0 {
		ctx, cancel := context.WithTimeout(always, grace)
		defer cancel()
		if err = p.Shutdown(ctx); err == nil && p.running.Load() > 0 && w.ctx.Err() == nil {
			w.check.report(ruleShutdown, "%s still runs %d functions", p.c.name, p.running.Load())
		}
	} else {
		err = p.Close()
	}
	w.logf("%s has closed its pool: %v", p.c.name, err)
	p.closed.in(0)
	isOwed := func(n redlock.NodeStats) bool { return n.UndoPending > 0 }
	if err != nil || slices.ContainsFunc(p.Stats().Nodes, isOwed) {
		p.unconfirmed.Store(true)
	}
	if took := p.closes.ago(); w.plan.steady() && took > 2*w.plan.NodeTimeout {
		w.check.report(ruleClose, "%s took %v to close", p.c.name, took)
	}
	w.check.look()
}
