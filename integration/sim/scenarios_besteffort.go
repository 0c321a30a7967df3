package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/fence"
)

var bestEffortScenarios = []*scenario{
	{"best-effort", amnesia, func(p *plan, r *rand.Rand) { p.Nodes = pick(r, []int{1, 1, 3}) }, bestEffort},
	{"forgotten-option", amnesia, func(p *plan, r *rand.Rand) { p.Nodes = pick(r, []int{1, 3, 5}) }, forgottenOption},
	{"stray-best-effort", amnesia, func(p *plan, r *rand.Rand) { p.Nodes = pick(r, []int{3, 5}) }, strayBestEffort},
	{"best-effort-adopter-cut-off", isolation, anySizeBestEffort, adopterCutOff},
	{"best-effort-used-handoff", calm, anySizeBestEffort, usedHandoff},
	{"best-effort-handoff-limit", minority, func(p *plan, r *rand.Rand) { threeOrFive(p, r); p.BestEffort = true }, handoffLimit},
}

func anySizeBestEffort(p *plan, r *rand.Rand) {
	anySize(p, r)
	p.BestEffort = true
}

// bestEffort is the life of a keyspace that begins without a guard. Whatever all its servers have
// been through, the next try locks. Then a client turns the guard on under a held lock. The
// checker's rules for owners assume a guard, so the scenario judges that pool itself.
func bestEffort(s *stage) {
	p := s.uncheckedPool(redlock.WithBestEffort())
	defer p.end(0)
	var last *redlock.Lock
	for i, event := range s.r.Perm(len(bestEffortEvents)) {
		bestEffortEvents[event](s)
		l, err := p.TryLock(s.ctx, fmt.Sprint("unguarded-", i))
		if err != nil {
			s.check.report(ruleRefused, "best effort, after event %d: %v", event, err)
			return
		}
		last = l
		s.pass(time.Second, s.plan.TTL)
	}
	s.holdWithin(2*s.plan.wait(), s.holder, exclusive(), func(*hold) {
		if last.Valid() {
			s.check.report(ruleStranger, "a best-effort lock has outlived the wait for the guard")
		}
		s.pass(time.Second, 2*time.Second)
		if _, err := p.TryLock(s.ctx, "unguarded"); !errors.Is(err, redlock.ErrSettings) {
			s.check.report(ruleStranger, "best effort, in a keyspace with a guard: %v", err)
		}
	})
}

// forgottenOption runs a pool that names no guard beside a best-effort service. It may have begun
// its first wait before the service's first lock.
func forgottenOption(s *stage) {
	flushAll(s)
	// A client that names the guard does turn it on.
	defer s.holdWithin(2*s.plan.wait(), s.holder, exclusive(), func(*hold) {})
	service, forgetful := s.uncheckedPool(redlock.WithBestEffort()), s.uncheckedPool(cli.GuardOption(s.plan.TTL, false))
	defer service.end(0)
	defer forgetful.end(0)
	if s.r.IntN(4) > 0 {
		_, _ = forgetful.TryLock(s.ctx, "forgetful")
		s.pass(time.Millisecond, s.plan.TTL/2)
	}
	held, err := service.TryLock(s.ctx, "unguarded")
	if err != nil {
		s.check.report(ruleRefused, "best effort, beside a first wait: %v", err)
		return
	}
	s.pass(time.Second, 2*time.Second)
	_, _ = forgetful.TryLock(s.ctx, "forgetful")
	s.pass(s.plan.wait(), 2*s.plan.wait())
	if _, err := forgetful.TryLock(s.ctx, "forgetful"); !errors.Is(err, redlock.ErrSettings) || !held.Valid() {
		s.check.report(ruleStranger, "a pool that names no guard has taken the keyspace over: %v; the service's lock: %v", err, held.Err())
	}
}

// strayBestEffort leaves the fence counter of a best-effort lock on a minority of new servers. That
// may be a service that has got more servers, so a pool that names no guard is refused. Once
// another server shows a client with a guard, the lock was a stray's, and the pool has to take all
// servers.
func strayBestEffort(s *stage) {
	flushAll(s)
	for _, n := range s.nodes[:1+s.r.IntN(len(s.nodes)/2)] {
		n.Do(func() { n.Fields[fence.StripeNames[0]], n.Fields["guard"] = fence.Text(1), "off" })
	}
	p := s.uncheckedPool(cli.GuardOption(s.plan.config().guard, false))
	defer p.end(0)
	_, _ = p.TryLock(s.ctx, "grown")
	s.pass(s.plan.wait(), 2*s.plan.wait())
	if _, err := p.TryLock(s.ctx, "grown"); !errors.Is(err, redlock.ErrSettings) {
		s.check.report(ruleStranger, "a pool that names no guard has grown a best-effort keyspace: %v", err)
	}

	last := s.nodes[len(s.nodes)-1]
	last.Do(func() { last.Fields["guard"] = "on" })
	s.pass(2*time.Second, 3*time.Second) // until the pool's next inspection
	ctx, cancel := context.WithTimeout(s.ctx, 2*s.plan.wait()+10*time.Second)
	defer cancel()
	if err := p.Ready(ctx); err != nil {
		s.check.report(ruleRefused, "after a stray client on a minority: %v", err)
	}
	s.visit(s.holder)
}

var bestEffortEvents = []func(*stage){flushAll, restartAll, probeEmptyServers}

func flushAll(s *stage) {
	for _, n := range s.nodes {
		n.flush()
	}
}

func restartAll(s *stage) {
	for _, n := range s.nodes {
		n.crash()
	}
	s.pass(time.Millisecond, 5*time.Second)
	for _, n := range s.nodes {
		n.start(nothing)
	}
}

// probeEmptyServers is an operator's "redlock ready" without flags.
func probeEmptyServers(s *stage) {
	flushAll(s)
	p := s.uncheckedPool(cli.GuardOption(s.plan.TTL, false))
	defer p.end(0)
	ctx, cancel := context.WithTimeout(s.ctx, between(s.r, time.Second, s.plan.TTL))
	defer cancel()
	_ = p.Ready(ctx)
}

// uncheckedPool starts a process whose calls bypass the checker, which therefore lets its keys be.
func (s *stage) uncheckedPool(guard redlock.Option) *pool {
	c := newClient(s.world, len(s.clients), s.plan.config())
	c.pool.Load().end(0)
	c.beginWith(guard)
	p := c.pool.Load()
	p.unconfirmed.Store(true)
	return p
}
