package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/manage"
)

var mistakeScenarios = []*scenario{
	{"founder-without-quorum", calm, func(p *plan, _ *rand.Rand) { p.Nodes, p.Unused = 1, 2 }, founderWithoutQuorum},
	{"assumed-guard", calm, anySize, assumedGuard},
	{"hasty-shutdown", calm, anySize, hastyShutdown},
	{"shutdown-during-a-job", calm, anySize, shutdownDuringAJob},
}

// founderWithoutQuorum lets the first client after "redlock init" for one node list three. Each
// further name leads to the same server, or to one that never answers.
func founderWithoutQuorum(s *stage) {
	first := s.third.links[0]
	operator := first.redis()
	defer operator.Close()
	first.h.Do(func() { first.h.Raw["scan"] = "*2\r\n$1\r\n0\r\n*0\r\n" }) // it has no keys yet
	if err := manage.Init(s.ctx, []*redis.Client{operator}, prefix); err != nil {
		s.check.report(ruleRefused, "init: %v", err)
	}
	cfg := s.plan.config()
	cfg.nodes, cfg.need = 3, 2
	c := newClient(s.world, len(s.clients), cfg)
	for _, l := range c.links[1:] {
		if s.r.IntN(2) == 0 {
			l.astray.Store(c.links[0])
		} else {
			l.there.shut(s.plan.Time)
		}
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.plan.wait())
	defer cancel()
	_ = c.with(ctx, s.anyKind(), func(*hold) {})
	c.pool.Load().end(0)
	s.visit(s.holder)
}

// assumedGuard runs a command without --guard on servers that have only a fence counter, which
// shows that their services have no guard. Then a client that was given one turns it on.
func assumedGuard(s *stage) {
	stripe := pick(s.r, fence.StripeNames[:])
	for _, n := range s.nodes {
		n.Do(func() { n.Fields[stripe] = fence.Text(1) })
	}
	cfg := s.plan.config()
	cfg.failover = 0 // which makes it a stranger: the checker reports all that it writes
	c := newClient(s.world, len(s.clients), cfg)
	if err := c.readyByDefault(); !errors.Is(err, redlock.ErrSettings) {
		s.check.report(ruleStranger, "ready without --guard: %v", err)
	}
	c.pool.Load().end(0)
	s.visit(s.holder)
}

// hastyShutdown gives Shutdown less time than the work under a handle takes.
func hastyShutdown(s *stage) {
	s.visit(s.holder)
	guard := redlock.WithRestartGuard(s.plan.config().guard)
	p, rival := s.uncheckedPool(guard), s.uncheckedPool(guard)
	defer rival.end(0)
	_, err := p.Lock(s.ctx, "outlasting")
	_ = rival.Ready(s.ctx)
	p.end(between(s.r, time.Millisecond, s.plan.TTL))
	if _, refusal := rival.TryLock(s.ctx, "outlasting"); err != nil || refusal == nil {
		s.check.report(ruleOwners, "a rival has got in while the work of a pool that was shut down goes on: %v", err)
	}
}

// shutdownDuringAJob shuts a pool down while a job under WithRunToCompletion takes further locks,
// for each of which it has to wait.
func shutdownDuringAJob(s *stage) {
	s.visit(s.holder)
	guard := redlock.WithRestartGuard(s.plan.config().guard)
	p, rival := s.uncheckedPool(guard), s.uncheckedPool(guard)
	defer rival.end(0)
	var background sync.WaitGroup
	defer background.Wait()
	err := p.Do(s.ctx, "job", func(ctx context.Context) error {
		delay := between(s.r, 0, time.Second)
		background.Go(func() { sleep(s.ctx, delay); p.end(s.plan.TTL) })
		for range 5 {
			held, err := rival.Lock(s.ctx, "account")
			if err != nil {
				return err
			}
			busyFor := between(s.r, time.Second/4, time.Second)
			background.Go(func() { sleep(s.ctx, busyFor); _ = held.Unlock(s.ctx) })
			err = p.Do(ctx, "account", func(context.Context) error {
				if held.Valid() {
					s.check.report(ruleOwners, "a job has got a lock that its rival holds")
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
		return nil
	}, redlock.WithRunToCompletion())
	if err != nil {
		s.check.report(ruleCut, "a job that runs to completion, during Shutdown: %v", err)
	}
}

// readyByDefault calls Ready with the pool of a command that was given no --guard.
func (c *client) readyByDefault() error {
	clients, options := c.servers()
	for _, r := range clients {
		defer r.Close()
	}
	c.w.check.mu.Lock() // for clock.Simulate
	clock.Simulate = c.machine.clocks
	p, err := redlock.NewUniversal(clients, append(options, cli.GuardOption(c.guard, false), redlock.WithFailover(c.failover), redlock.WithLogger(nil))...)
	clock.Simulate = nil
	c.w.check.mu.Unlock()
	if err != nil {
		return err
	}
	defer p.Close()
	ctx, cancel := context.WithTimeout(c.w.ctx, c.w.plan.wait())
	defer cancel()
	return p.Ready(ctx)
}
