package sim

import (
	"context"
	"math/rand/v2"

	"github.com/redis/go-redis/v9"

	"github.com/redlock/redlock/internal/voters"
)

var mistakeScenarios = []*scenario{
	{"founder-without-quorum", calm, func(p *plan, _ *rand.Rand) { p.Nodes, p.Unused = 1, 2 }, founderWithoutQuorum},
}

// founderWithoutQuorum lets the first client after "redlock init" for one node list three. Each further name leads to the same server, or
// to one that never answers.
func founderWithoutQuorum(s *stage) {
	first := s.third.links[0]
	operator := first.redis()
	defer operator.Close()
	first.h.Do(func() { first.h.Raw["scan"] = "*2\r\n$1\r\n0\r\n*0\r\n" }) // it has no keys yet
	if err := voters.Init(s.ctx, []*redis.Client{operator}, prefix); err != nil {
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
