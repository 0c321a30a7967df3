package sim

import (
	"context"
	"math/rand/v2"
	"time"
)

// scenario is a directed schedule: it reaches a state that random faults reach too seldom. Its
// steps are fixed, and the seed draws the distances, moments and kinds of lock. All checks of its
// class apply.
type scenario struct {
	name  class
	class class
	shape func(*plan, *rand.Rand) // changes the plan; may be nil
	play  func(*stage)
}

func (s *scenario) String() string { return string(s.name) }

// plan returns three nodes at any distance, and three clients with the library's default settings.
func (s *scenario) plan(seed uint64, r *rand.Rand) plan {
	p := plan{Seed: seed, Scenario: s, Class: s.class, Nodes: 3, Clients: 3, Reads: true, Time: 10 * time.Minute, Clocks: time.Second,
		TTL: 30 * time.Second, Failover: 15 * time.Second, NodeTimeout: 250 * time.Millisecond, Retry: 20 * time.Millisecond}
	p.Delay = between(r, 50*time.Microsecond, pick(r, []time.Duration{time.Millisecond, p.farthest(), p.farthest()}))
	if s.shape != nil {
		s.shape(&p, r)
	}
	p.Need = p.Nodes/2 + 1
	return p
}

// stage is what a scenario plays with. All its calls are for one resource.
type stage struct {
	*world
	nemesis              *nemesis // it does only what it is told
	r                    *rand.Rand
	holder, rival, third *client // a pool connects with its first call
}

func newStage(w *world) *stage {
	return &stage{w, newNemesis(w), w.rng(actorNemesis, 1), w.clients[0], w.clients[1], w.clients[2]}
}

// exclusive returns the plainest call.
func exclusive() call { return call{method: byLock, names: shared[:1]} }

func try() call { return call{method: byTry, names: shared[:1]} }

func fair(names ...string) call { return call{method: byLock, names: names, terms: terms{fair: true}} }

// anyKind returns a call of any kind, whose lock lasts until it is unlocked.
func (s *stage) anyKind() call {
	k := s.plan.drawCall(s.r, shared[:1+s.r.IntN(2)])
	k.terms = terms{fair: k.fair}
	if k.method == byLead { // it would run the scenario's steps again after a loss
		k.method = byDo
	}
	return k
}

// hold runs body under a lock that the client must get. So no scenario passes because nothing
// happened.
func (s *stage) hold(c *client, k call, body func(*hold)) { s.holdWithin(s.plan.wait(), c, k, body) }

// holdWithin is hold with a limit for the wait.
func (s *stage) holdWithin(limit time.Duration, c *client, k call, body func(*hold)) {
	ctx, cancel := context.WithCancel(s.ctx)
	timer := time.AfterFunc(limit, cancel)
	defer cancel()
	began := s.now()
	if err := c.with(ctx, k, func(h *hold) { timer.Stop(); body(h) }); err != nil {
		c.refused(k.names[0], began, err)
	}
}

// visit takes the resource and releases it.
func (s *stage) visit(c *client) { s.hold(c, exclusive(), func(*hold) {}) }

// challenge asks for the resource for some seconds. The checker judges a success.
func (s *stage) challenge(c *client) {
	ctx, cancel := context.WithTimeout(s.ctx, 3*time.Second)
	defer cancel()
	_ = c.with(ctx, exclusive(), func(*hold) {})
}

// pass lets between low and high go by.
func (s *stage) pass(low, high time.Duration) { sleep(s.ctx, between(s.r, low, high)) }

// handOff returns a string that works for a TTL; nil after a violation.
func (s *stage) handOff() (o *handoff) {
	s.hold(s.holder, exclusive(), func(h *hold) {
		if o = s.holder.handOff(h, s.plan.TTL); o == nil {
			s.check.report(ruleRefused, "%v was not handed off", h)
		}
	})
	return o
}
