package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock"
)

// In these scenarios nothing rare happens, so no lock is lost, no node waits, and every refusal is
// true.
var everydayScenarios = []*scenario{
	{"daily-job-in-stall", everyday, oneBestEffort, dailyJobInStall},
	{"try-in-stall", everyday, oneBestEffort, retryInStall},
	{"retry-in-stall", everyday, anySize, retryInStall},
	{"any-call-in-stall", everyday, anySetting, anyCallInStall},
	{"adopt-in-stall", everyday, anySetting, adoptInStall},
	{"unlock-in-stall", everyday, anySetting, unlockInStall},
	{"waiter-leaves-in-stall", everyday, anySetting, waiterLeavesInStall},
	{"call-outlasts-stall", everyday, anySize, callOutlastsStall},
	{"max-hold-in-stall", everyday, anySize, maxHoldInStall},
	{"late-acquire", everyday, anySetting, lateAcquire},
	{"split-leftovers", everyday, nearby, splitLeftovers},
	{"clock-set-back", minority, func(p *plan, _ *rand.Rand) { p.Nodes = 1 }, clockSetBack},
	{"clock-set-back-beside-dead", minority, threeOrFive, clockSetBack},
}

func oneBestEffort(p *plan, _ *rand.Rand) { p.Nodes, p.BestEffort = 1, true }

// anySetting has any number of nodes and any node timeout, with or without a guard.
func anySetting(p *plan, r *rand.Rand) {
	anySize(p, r)
	p.BestEffort = r.IntN(2) == 0
	p.NodeTimeout = pick(r, []time.Duration{50 * time.Millisecond, 250 * time.Millisecond, 250 * time.Millisecond, time.Second})
	p.Delay = min(p.Delay, p.farthest())
}

// eachRecovery connects the clients, and then plays a step a dozen times, each when they have
// recovered from the last.
func (s *stage) eachRecovery(step func()) {
	for _, c := range s.clients {
		s.visit(c)
	}
	for range 12 {
		if !sleep(s.ctx, max(0, s.recovered()-s.now())+between(s.r, 0, time.Second)) {
			return
		}
		step()
	}
}

// stallBriefly stops all nodes for a little longer than a round waits for them.
func (s *stage) stallBriefly() {
	s.stall(s.plan.patience() + between(s.r, s.plan.NodeTimeout*12/100, s.plan.NodeTimeout*60/100))
}

// dailyJobInStall starts a job that runs once a day on three hosts.
func dailyJobInStall(s *stage) {
	s.eachRecovery(func() {
		k := s.callForFree(s.r)
		k = call{method: byDo, names: k.names[:1], terms: terms{minHold: 20 * time.Hour, once: true, maxWait: noWait}}
		s.stallBriefly()
		s.rivals(s.r, k, s.clients...)
	})
}

// retryInStall repeats a TryLock after ErrNoQuorum. It must get the lock.
func retryInStall(s *stage) {
	s.eachRecovery(func() {
		k, began := call{method: byTry, names: s.callForFree(s.r).names}, s.now()
		s.stallBriefly()
		if err := s.holder.retry(k); err != nil {
			s.holder.refused(k.names[0], began, err)
		}
	})
}

// callOutlastsStall makes one try during an ordinary stall. It must get the lock.
func callOutlastsStall(s *stage) {
	s.eachRecovery(func() {
		k, d := call{method: byTry, names: s.callForFree(s.r).names}, between(s.r, 0, longestStall)
		s.stall(d)
		s.pass(0, d)
		if err := s.holder.with(always, k, func(*hold) {}); err != nil {
			s.check.report(ruleRefused, "%v in a stall of %v: %v", k.names, d, err)
		}
	})
}

// maxHoldInStall works to the end of a maximum hold. The checker requires that the stall in which
// the lock was asked for does not count towards it.
func maxHoldInStall(s *stage) {
	s.eachRecovery(func() {
		k := call{method: byLock, names: s.callForFree(s.r).names, terms: terms{maxHold: 2 * time.Second}}
		s.stall(between(s.r, 0, longestStall))
		s.hold(s.holder, k, func(h *hold) { s.holder.stay(h, 2*k.maxHold) })
	})
}

// anyCallInStall makes calls of every kind: alone, on several hosts, or twice in one process.
func anyCallInStall(s *stage) {
	s.eachRecovery(func() {
		k := s.callForFree(s.r)
		s.stallBriefly()
		if callers := pick(s.r, [][]*client{nil, s.clients, {s.holder, s.holder}}); callers != nil {
			s.rivals(s.r, k, callers...)
		} else {
			_ = s.holder.retry(k)
		}
	})
}

// adoptInStall repeats an Adopt after ErrNoQuorum. Nobody else has the string, so it is not spent.
func adoptInStall(s *stage) {
	s.eachRecovery(func() {
		var o *handoff
		k := call{method: byLock, names: s.callForFree(s.r).names}
		if s.hold(s.holder, k, func(h *hold) { o = s.holder.handOff(h, s.plan.TTL) }); o == nil {
			s.check.report(ruleRefused, "%v was not handed off", k.names)
			return
		}
		s.pass(s.plan.NodeTimeout, 2*s.plan.NodeTimeout)
		s.stallBriefly()
		k.method, k.handoff = byAdopt, o
		if err := s.rival.retry(k); errors.Is(err, redlock.ErrHandoffSpent) {
			s.check.report(ruleFalse, "nobody has adopted %v: %v", k.names, err)
		}
	})
}

// unlockInStall asks for a resource again whose release the nodes have not confirmed.
func unlockInStall(s *stage) {
	s.eachRecovery(func() {
		k := s.callForFree(s.r)
		k.minHold = 0
		s.hold(s.holder, k, func(*hold) {
			s.stallBriefly()
			if s.r.IntN(2) == 0 { // the release is lost
				for _, h := range s.hosts {
					h.cut(h.now())
				}
			}
		})
		_ = s.holder.retry(k)
	})
}

// waiterLeavesInStall lets a call give up in a stall, before the nodes have queued it. The resource
// is freed and offered to it. Then the same pool asks again.
func waiterLeavesInStall(s *stage) {
	s.eachRecovery(func() {
		k := call{method: byTry, names: s.callForFree(s.r).names[:1]}
		waits := call{method: byLock, names: []string{"a", k.names[0]}, terms: terms{fair: s.r.IntN(2) == 0, maxWait: s.plan.NodeTimeout / 2}}
		var waiter sync.WaitGroup
		s.hold(s.holder, k, func(*hold) {
			_ = s.holder.with(s.ctx, waits, func(*hold) {}) // the pool subscribes to wake-ups
			s.pass(s.plan.NodeTimeout, 2*s.plan.NodeTimeout)
			s.stallBriefly()
			waiter.Go(func() { _ = s.holder.with(s.ctx, waits, func(*hold) {}) })
			s.pass(time.Millisecond, s.plan.NodeTimeout/2)
		})
		waiter.Wait()
		_ = s.holder.retry(k)
	})
}

// lateAcquire lets an acquire arrive after its release, which has taken a new connection. Then the
// same pool asks again.
func lateAcquire(s *stage) {
	s.eachRecovery(func() {
		k := s.callForFree(s.r)
		k.minHold = 0
		late := s.plan.patience() + between(s.r, 400*time.Millisecond, 600*time.Millisecond)
		s.abandon(k, late, map[*client][]time.Duration{s.holder: make([]time.Duration, s.plan.Nodes)})
		_ = s.holder.retry(k)
	})
}

// splitLeftovers leaves each of three hosts with an abandoned key on another node. Then all ask
// again.
func splitLeftovers(s *stage) {
	const behind = 20 * time.Millisecond
	s.eachRecovery(func() {
		k := call{method: byTry, names: s.callForFree(s.r).names}
		s.abandon(k, s.plan.patience()+2*s.plan.NodeTimeout, map[*client][]time.Duration{
			s.holder: {0, behind, behind}, s.rival: {behind, 0, behind}, s.third: {behind, behind, 0}})
		s.pass(behind, 2*behind)
		s.rivals(s.r, k, s.clients...)
	})
}

// abandon has clients make a call whose first requests arrive late, and on each node by so much
// later still. It returns once the calls have ended, and the earliest of these requests have
// arrived.
func (s *stage) abandon(k call, late time.Duration, further map[*client][]time.Duration) {
	s.stalled.Store(int64(s.now() + 2*late))
	var calls sync.WaitGroup
	for _, c := range s.clients {
		for i, d := range further[c] {
			c.links[i].far.Store(int64(late + d))
			s.check.troubled(s.nodes[i], 2*late)
			s.during(time.Millisecond, func() { c.links[i].far.Store(0) })
		}
		if further[c] != nil {
			calls.Go(func() { _ = c.with(s.ctx, k, func(*hold) {}) })
		}
	}
	sleep(s.ctx, late+4*s.plan.Delay)
	calls.Wait()
}

// clockSetBack sets a server's clock back a little, once in each wait, while as many nodes are dead
// as may be. The held lock must last, and old and new processes must go on locking.
func clockSetBack(s *stage) {
	nodes := s.shuffled(s.nodes)
	s.visit(s.rival)
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.age()
		for _, n := range nodes[:s.plan.spare()] {
			n.die(s.r)
		}
		alive := nodes[s.plan.spare():]
		for range 2 {
			s.pass(time.Second, 2*time.Second)
			pick(s.r, alive).setBackALittle(s.r)
			for end, pause := s.now()+s.plan.wait(), 100*time.Millisecond; s.now() < end && s.ctx.Err() == nil && s.holder.stay(h, pause); pause *= 2 {
				s.mustLockAtOnce(s.holder, s.rival, s.guest())
			}
		}
		if i := slices.IndexFunc(alive, func(n *node) bool { return !n.mayVote() }); i >= 0 && s.ctx.Err() == nil {
			s.check.report(ruleHeals, "%s has lost its vote", alive[i].name)
		}
	})
}

// mustLockAtOnce checks that each client gets a free resource at its first try. Guests end
// afterwards.
func (s *stage) mustLockAtOnce(clients ...*client) {
	for _, c := range clients {
		s.hold(c, call{method: byTry, names: []string{"free" + c.name}}, func(*hold) {})
		if !slices.Contains(s.clients, c) {
			c.pool.Load().end(0)
		}
	}
}
