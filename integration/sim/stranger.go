package sim

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

// stranger is a client with another list or other settings. It must get no lock and change nothing.
// That is promised only if it can reach a node that votes, so it comes when those that the nemesis
// spares do.
var stranger = fault{"client with other settings", 1, func(x *nemesis) bool {
	p := x.w.plan
	cfg := p.otherConfig(x.rng)
	witness := func(n *node) bool { return n.mayVote() && (p.durable() || !slices.Contains(x.victims, n)) }
	if !slices.ContainsFunc(x.w.nodes[:cfg.nodes], witness) {
		return false
	}
	r, d := fork(x.rng), x.spell()
	x.w.callers.Go(func() { x.w.intrude(cfg, p.drawCall(r, []string{pick(r, shared)}), d) })
	return true
}}

// otherConfig returns the keyspace's settings with one mistake.
func (p plan) otherConfig(r *rand.Rand) config {
	c := p.config()
	switch mistake := r.IntN(4); {
	case mistake == 0 && c.nodes > 1:
		if c.nodes = 1 + r.IntN(c.nodes-1); p.Cluster.Shards > 0 {
			c.nodes = 1 // a cluster has an odd number of votes
		}
		c.need = c.majority()
	case mistake == 1 && c.need < c.nodes:
		c.need++
	case mistake == 2:
		c.failover += p.TTL
	default:
		c.guard *= 30
	}
	return c
}

// intrude starts a process with these settings, which makes one call and ends after d at most.
func (w *world) intrude(cfg config, k call, d time.Duration) {
	c := newClient(w, len(w.clients), cfg)
	ctx, cancel := context.WithTimeout(w.ctx, d)
	defer cancel()
	w.logf("  ! %s comes with %+v", c.name, cfg)
	_ = c.with(ctx, k, func(*hold) {})
	c.pool.Load().end(0)
}

// unchanged returns a check that a node's marker and counters on a server are as they are now.
func (k *checker) unchanged(l *link, n *node, s *peer.Server) (check func()) {
	state := func() (fields map[string]string) {
		s.Do(func() { fields = maps.Clone(n.state(s)) })
		return fields
	}
	before := state()
	return func() {
		if after := state(); !maps.Equal(before, after) {
			k.report(ruleStranger, "%+v wrote to %s: its state was %q and is %q", l.c.config, l.h.name, before, after)
		}
	}
}
