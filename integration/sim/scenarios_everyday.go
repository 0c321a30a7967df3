package sim

import (
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock"
)

// In these scenarios nothing rare happens, so no lock is lost, no node waits, and every refusal is true.
var everydayScenarios = []*scenario{
	{"daily-job-in-stall", everyday, oneBestEffort, dailyJobInStall},
	{"try-in-stall", everyday, oneBestEffort, retryInStall},
	{"retry-in-stall", everyday, anySize, retryInStall},
	{"any-call-in-stall", everyday, anySetting, anyCallInStall},
	{"adopt-in-stall", everyday, anySize, adoptInStall},
	{"unlock-in-stall", everyday, anySetting, unlockInStall},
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

// stalls lets all nodes stall some times, for a little longer than a node timeout: 280 to 400 ms by default. It calls during at the start of
// each stall.
func (s *stage) stalls(during func()) {
	for _, c := range s.clients {
		s.visit(c)
	}
	for range 12 {
		if !sleep(s.ctx, max(0, s.recovered()-s.now())+between(s.r, 0, time.Second)) {
			return
		}
		during()
	}
}

func (s *stage) stallBriefly() {
	s.stall(between(s.r, s.plan.NodeTimeout*112/100, s.plan.NodeTimeout*160/100))
}

// dailyJobInStall starts a job that runs once a day on three hosts.
func dailyJobInStall(s *stage) {
	s.stalls(func() {
		k := s.callForFree(s.r)
		k = call{method: byDo, names: k.names[:1], terms: terms{minHold: 20 * time.Hour, once: true, maxWait: noWait}}
		s.stallBriefly()
		s.rivals(s.r, k, s.clients...)
	})
}

// retryInStall repeats a TryLock after ErrNoQuorum. It must get the lock.
func retryInStall(s *stage) {
	s.stalls(func() {
		k, began := call{method: byTry, names: s.callForFree(s.r).names}, s.now()
		s.stallBriefly()
		if err := s.holder.retry(k); err != nil {
			s.holder.refused(k.names[0], began, err)
		}
	})
}

// anyCallInStall makes calls of every kind: alone, on several hosts, or twice in one process.
func anyCallInStall(s *stage) {
	s.stalls(func() {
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
	s.stalls(func() {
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
	s.stalls(func() {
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

// clockSetBack sets a server's clock back a little, once in each wait, while as many nodes are dead as may be. The held lock must last, and
// old and new processes must go on locking.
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

// mustLockAtOnce checks that each client gets a free resource at its first try. Guests end afterwards.
func (s *stage) mustLockAtOnce(clients ...*client) {
	for _, c := range clients {
		s.hold(c, call{method: byTry, names: []string{"free" + c.name}}, func(*hold) {})
		if !slices.Contains(s.clients, c) {
			c.pool.Load().end(0)
		}
	}
}
