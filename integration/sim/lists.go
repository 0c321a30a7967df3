package sim

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/hook"
)

// list is one of two lists of nodes that differ in an address.
type list struct {
	nodes []*node
	own   *node   // the other list lacks it
	far   []*node // the half of the shared nodes to which the other list's clients are nearer
}

// lists returns the keyspace's list, and one in which the unused server replaces any of its nodes.
func (s *stage) lists() (before, after list) {
	n := s.plan.Nodes
	replaced := s.r.IntN(n)
	common := s.shuffled(slices.Delete(slices.Clone(s.nodes[:n]), replaced, replaced+1))
	before = list{nodes: slices.Clone(s.nodes[:n]), own: s.nodes[replaced], far: common[:n/2]}
	after = list{nodes: slices.Clone(before.nodes), own: s.nodes[n], far: common[n/2:]}
	after.nodes[replaced] = after.own
	s.logf("  ! %s replaces %s", after.own.name, before.own.name)
	return before, after
}

func (s *stage) shuffled(nodes []*node) (mixed []*node) {
	for _, i := range s.r.Perm(len(nodes)) {
		mixed = append(mixed, nodes[i])
	}
	return mixed
}

// guestWith starts a process that has links to the nodes of a list only, in that order.
func (s *stage) guestWith(l list) *client {
	i := len(s.clients) + int(s.guests.Add(1))
	c := &client{config: s.plan.config(), w: s.world, index: i, name: fmt.Sprintf("c%d", i), machine: newMachine(s.world, s.plan.tickOf(i)), via: (*link).redis}
	for _, n := range l.nodes {
		way := newLink(c, n.host)
		if slices.Contains(l.far, n) {
			way.far.Store(int64(time.Millisecond + s.plan.Delay/4))
		}
		c.links = append(c.links, way)
	}
	s.logf("  ! %s lists %s", c.name, l.own.name)
	c.begin()
	return c
}

// service is a long-lived process that holds a lock of its own.
type service struct {
	*client
	list list
	stop func() // returns once the process has ended
}

// serve starts a service, and returns once it has its lock.
func (s *stage) serve(l list) service {
	c := s.guestWith(l)
	running, cancel := context.WithCancel(s.ctx)
	asking, answered := context.WithCancel(s.ctx)
	var holding sync.WaitGroup
	holding.Go(func() {
		defer answered()
		s.hold(c, call{method: byLock, names: []string{"own" + c.name}}, func(*hold) { answered(); <-running.Done() })
	})
	<-asking.Done()
	return service{c, l, sync.OnceFunc(func() { cancel(); holding.Wait(); c.pool.Load().end(0) })}
}

// cutOffFar keeps a service from its far nodes for d. It still reaches a majority of its list.
func (s *stage) cutOffFar(v service, d time.Duration) {
	for _, n := range v.list.far {
		s.logf("  ! %s is cut off from %s for %v", v.name, n.name, d)
		l := v.links[slices.Index(v.list.nodes, n)]
		l.close(&l.there, d)
		s.check.troubled(n, d)
		s.during(d, l.mend)
	}
}

// compete lets services make simultaneous calls for d. If the class promises that, each race has a
// winner, and each service gets locks.
func (s *stage) compete(d time.Duration, a, b service) {
	for end := s.now() + d; s.now() < end && s.ctx.Err() == nil; s.pass(0, 5*time.Second) {
		o, next := s.race(s.r, a.client, b.client), pick(s.r, []service{a, b})
		switch {
		case !s.plan.available():
			s.challenge(next.client)
		case !o.won:
			s.check.report(ruleWinner, "%v: %v", o.names, o.err)
		default:
			s.holdWithin(s.plan.warmUp(), next.client, exclusive(), func(*hold) {})
		}
	}
}

// mustHeal checks that all nodes of a service vote within two waits.
func (s *stage) mustHeal(v service) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*(s.plan.TTL+s.plan.Failover))
	defer cancel()
	if err := v.awaitAllVotes(ctx, func(error, bool) bool { return true }); err != nil && s.ctx.Err() == nil {
		s.check.report(ruleHeals, "%s, two waits after the other list: %v", v.name, err)
	}
	s.visit(v.client)
}

// awaitAllVotes does what "redlock ready" does. See Probe in package hook for retry.
func (c *client) awaitAllVotes(ctx context.Context, retry func(why error, settled bool) bool) error {
	var all []int
	for i := range c.nodes {
		all = append(all, i)
	}
	return hook.Library.Probe(ctx, c.pool.Load().Pool, all, retry)
}
