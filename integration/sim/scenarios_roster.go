package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/manage"
)

// In these scenarios two lists differ in one address. Each has a majority that shares no server
// with a majority of the other.
var rosterScenarios = []*scenario{
	{"replaced-address", minority, oneSpare, replacedAddress},
	{"reordered-lists", minority, oneSpare, reorderedLists},
	{"rolled-back-address", minority, oneSpare, rolledBackAddress},
	{"replaced-under-partition", amnesia, oneSpare, replacedUnderPartition},
	{"replaced-among-jobs", minority, oneSpare, replacedAmongJobs},
	{"init-alone", minority, oneSpare, initAlone},
	{"witness-restarts", amnesia, oneSpare, witnessRestarts},
}

func oneSpare(p *plan, r *rand.Rand) {
	p.Nodes, p.Unused, p.Time = pick(r, []int{3, 3, 5}), 1, 20*time.Minute
}

// replacedAddress is a rolling deploy of a list with another address. Sometimes the old server is
// dead.
func replacedAddress(s *stage) {
	before, after := s.lists()
	old := s.establish(before)
	if s.r.IntN(5) == 0 {
		before.own.crash()
		s.check.troubled(before.own, s.plan.Time)
		defer before.own.start(nothing)
	}
	s.deploy(old, after, s.overAWait()).stop()
}

// reorderedLists replaces an address among clients that do not agree on the order of the nodes. The
// order alone must cost no vote.
func reorderedLists(s *stage) {
	before, after := s.lists()
	old := s.establish(before)
	before.nodes, after.nodes = s.shuffled(before.nodes), s.shuffled(after.nodes)
	s.mustAllVote(before)
	next := s.deploy(old, after, s.overAWait())
	defer next.stop()
	after.nodes = s.shuffled(after.nodes)
	s.mustAllVote(after)
}

// rolledBackAddress returns to the old list: from the middle of the deploy, or at any time after
// it.
func rolledBackAddress(s *stage) {
	before, after := s.lists()
	old, next := s.establish(before), s.serve(after)
	s.compete(between(s.r, 0, 2*s.plan.wait()), old, next)
	if s.r.IntN(3) == 0 {
		next.stop()
		s.mustHeal(old)
		old.stop()
		return
	}
	old.stop()
	s.pass(0, 2*s.plan.wait())
	s.visit(next.client)
	s.deploy(next, before, s.overAWait()).stop()
}

// replacedUnderPartition cuts a holder off from half of the shared servers, where its key expires.
// With those and the new server, the new list has a majority. Its client may lose the other half
// later, but not at its start: docs/safety.md assumes that.
func replacedUnderPartition(s *stage) {
	before, after := s.lists()
	old, d := s.establish(before), 3*s.plan.wait()
	defer old.stop()
	s.hold(old.client, s.anyKind(), func(*hold) {
		s.cutOffFar(old, d)
		end := s.now() + d
		s.pass(0, s.plan.TTL)
		next := s.serve(after)
		defer next.stop()
		if s.pass(s.plan.warmUp(), s.plan.wait()); s.r.IntN(2) == 0 {
			s.cutOffFar(next, end-s.now())
		}
		s.compete(end-s.now()+s.plan.Failover, old, next)
	})
	s.mustHeal(old)
}

// replacedAmongJobs has only processes that make one call. None of them sees a whole wait.
func replacedAmongJobs(s *stage) {
	before, after := s.lists()
	period := between(s.r, 5*time.Second, time.Minute)
	runFor := func(d time.Duration, lists ...list) {
		for end := s.now() + d; s.now() < end && s.ctx.Err() == nil; sleep(s.ctx, period) {
			var jobs []*client
			for _, l := range lists {
				jobs = append(jobs, s.guestWith(l))
			}
			if o := s.race(s.r, jobs...); !o.won {
				s.check.report(ruleWinner, "%v: %v", o.names, o.err)
			}
			for _, c := range jobs {
				s.callers.Go(func() { c.pool.Load().end(0) })
			}
		}
	}
	runFor(2*period, before)
	runFor(s.plan.wait()+6*period, before, after)
	runFor(2*s.plan.wait()+2*period, after)
	s.mustAllVote(after)
}

// initAlone runs "redlock init" on the new server, which then has a marker that needs no wait.
func initAlone(s *stage) {
	before, after := s.lists()
	old, n := s.establish(before), after.own
	c := s.third.links[n.index].redis()
	defer c.Close()
	n.Do(func() { n.Raw["scan"] = "*2\r\n$1\r\n0\r\n*0\r\n" }) // it has no keys yet
	if err := manage.Init(s.ctx, []*redis.Client{c}, prefix); err != nil {
		s.check.report(ruleRefused, "init: %v", err)
	}
	s.deploy(old, after, between(s.r, s.plan.TTL/2, s.plan.TTL)).stop()
}

// witnessRestarts lets a shared server forget the roster while both lists are in use.
func witnessRestarts(s *stage) {
	before, after := s.lists()
	old, next := s.establish(before), s.serve(after)
	defer next.stop()
	s.compete(between(s.r, 0, pick(s.r, []time.Duration{time.Second, s.plan.wait()})), old, next)
	n, down := pick(s.r, slices.Concat(before.far, after.far)), between(s.r, 0, pick(s.r, []time.Duration{downtime, s.plan.wait()}))
	s.logf("  ! %s is down for %v, and keeps nothing", n.name, down)
	n.crash()
	s.check.troubled(n, down)
	s.during(down, func() { n.start(nothing) })
	s.compete(down+s.overAWait(), old, next)
	s.visit(next.client) // the contest for one seat must not keep the restarted server from its own
	old.stop()
	s.mustHeal(next)
}

// establish starts the first service of the keyspace, and lets it run for a while.
func (s *stage) establish(l list) service {
	v := s.serve(l)
	s.pass(s.plan.warmUp(), s.plan.TTL)
	return v
}

// deploy replaces a service by one with another list. Both run for the overlap. It returns once all
// nodes of the new list vote.
func (s *stage) deploy(old service, l list, overlap time.Duration) service {
	next := s.serve(l)
	s.compete(overlap, old, next)
	old.stop()
	s.mustHeal(next)
	return next
}

func (s *stage) overAWait() time.Duration { return between(s.r, s.plan.wait()*3/2, 3*s.plan.wait()) }

// mustAllVote checks that all nodes of a list vote for a new process, without a wait.
func (s *stage) mustAllVote(l list) {
	c := s.guestWith(l)
	defer c.pool.Load().end(0)
	if err := c.awaitAllVotes(s.ctx, func(_ error, settled bool) bool { return !settled }); err != nil && s.ctx.Err() == nil {
		s.check.report(ruleHeals, "a new process: %v", err)
	}
}
