package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/testkit/peer"
)

var scenarios = slices.Concat(ownerScenarios, restartScenarios, holdScenarios, turnScenarios, releaseScenarios, witnessScenarios,
	sentinelScenarios, mistakeScenarios, bestEffortScenarios, rosterScenarios, delayScenarios, permitScenarios, everydayScenarios, outageScenarios,
	writeScenarios, jobScenarios)

var ownerScenarios = []*scenario{
	{"longer-list", calm, func(p *plan, r *rand.Rand) { p.Nodes, p.Unused = pick(r, []int{1, 1, 3}), pick(r, []int{2, 4}) }, longerList},
	{"shorter-list", calm, threeOrFive, shorterList},
	{"wrong-founder", amnesia, threeOrFive, wrongFounder},
	{"old-master", amnesia, replicated, func(s *stage) { oldMaster(s, false) }},
	{"old-valkey", amnesia, replicated, func(s *stage) { oldMaster(s, true) }},
	{"majority-steps", storm, threeOrFive, majoritySteps},
	{"clock-steps", clocks, threeOrFive, clockSteps},
	{"client-pauses", isolation, threeOrFive, clientPauses},
	{"late-top-up", isolation, nearby, lateTopUp},
	{"adopter-cut-off", isolation, threeOrFive, adopterCutOff},
	{"used-handoff", calm, threeOrFive, usedHandoff},
	{"handoff-limit", minority, threeOrFive, handoffLimit},
}

func threeOrFive(p *plan, r *rand.Rand) { p.Nodes = pick(r, []int{3, 5}) }

func anySize(p *plan, r *rand.Rand) { p.Nodes = pick(r, []int{1, 3, 3, 5}) }

func nearby(p *plan, _ *rand.Rand) { p.Delay = min(p.Delay, time.Millisecond) }

func replicated(p *plan, _ *rand.Rand) { p.Nodes, p.Bounded = 1, true }

// longerList is a deploy that adds empty servers to the list while a lock is held.
func longerList(s *stage) {
	cfg := s.plan.config()
	cfg.nodes = len(s.nodes)
	cfg.need = cfg.majority()
	s.hold(s.holder, s.anyKind(), func(*hold) { s.intrude(cfg, exclusive(), 2*s.plan.wait()) })
}

// shorterList lets the first client after "redlock init" name only some of the nodes.
func shorterList(s *stage) {
	s.initBy(spelling{})
	cfg := s.plan.config()
	cfg.nodes = 1 + s.r.IntN(cfg.nodes-1)
	cfg.need = cfg.majority()
	s.intrude(cfg, s.anyKind(), s.plan.wait())
	s.visit(s.holder)
}

// wrongFounder lets a client with other settings be the first to see that a majority has restarted
// empty.
func wrongFounder(s *stage) {
	s.visit(s.holder)
	s.pass(time.Second, 2*time.Second)
	s.holder.pool.Load().end(0)
	for _, n := range s.nodes[s.plan.spare():] { // every list has the first node
		n.crash()
		n.start(nothing)
	}
	s.intrude(s.plan.otherConfig(s.r), s.anyKind(), between(s.r, time.Second, s.plan.wait()))
	s.visit(s.rival)
}

// oldMaster freezes the only master until its successor has granted a lock. Then a client reaches
// the old one. Its INFO shows the lag in Valkey's format, or none: acknowledgements have waited in
// its sockets.
func oldMaster(s *stage, valkey bool) {
	n := s.nodes[0]
	forbidden := pick(s.r, [][]string{nil, {"wait"}, {"wait", "publish"}}) // by the ACL rule
	forbid := func(server *peer.Server) {
		for _, command := range forbidden {
			server.Do(func() { server.Errs[command] = "NOPERM this user has no permissions to run this command" })
		}
	}
	forbid(n.Server)
	s.visit(pick(s.r, s.clients))
	keys, fields := n.Snapshot()
	old := n.promote(replica{keys: keys, fields: fields})
	defer n.retire(old, false)
	forbid(old.server())
	old.frozen.shut(s.plan.Time)
	s.rival.links[0].old.Store(old)
	s.hold(s.holder, exclusive(), func(*hold) {
		if server := old.server(); valkey {
			row := fmt.Sprintf("ip=10.0.2.1,port=6379,state=online,offset=0,lag=%.0f,type=replica", old.replaced.ago().Seconds())
			server.Do(func() { server.Info["slave0"], server.Info["slave1"] = row, row })
		}
		old.frozen.open()
		s.challenge(s.rival)
	})
}

// majoritySteps makes a held lock's keys expire on a majority. Once the holder has had time to
// notice, a new client asks.
func majoritySteps(s *stage) {
	s.hold(s.holder, s.anyKind(), func(*hold) {
		s.age()
		s.wrong.Store(true)
		for _, n := range s.nodes[:s.plan.Need] {
			n.Step(time.Hour)
		}
		sleep(s.ctx, s.plan.noticing())
		s.challenge(s.rival)
	})
}

// clockSteps sets one node's clock forward or back.
func clockSteps(s *stage) {
	s.notices(func(d time.Duration) {
		s.wrong.Store(true)
		if n := pick(s.r, s.nodes); s.r.IntN(2) == 0 {
			n.Step(d)
		} else {
			n.setBack(d)
		}
	})
}

// clientPauses stops the holder's machine together with its clocks.
func clientPauses(s *stage) {
	s.notices(func(d time.Duration) {
		s.holder.machine.pause(d)
		s.holder.machine.thaw()
	})
}

// notices checks that a holder's pool of any age reports a clock fault with its next reading.
func (s *stage) notices(fault func(size time.Duration)) {
	s.hold(s.holder, s.anyKind(), func(h *hold) {
		s.age()
		size, began := between(s.r, time.Second, 2*s.plan.TTL), s.now()
		fault(size)
		noticed := sleep(s.ctx, s.plan.noticing()) && h.pool.sawClock.ago().Abs() <= s.now()-began
		if !noticed && s.ctx.Err() == nil {
			s.check.report(ruleClock, "a jump of %v at %v, with a round-trip time of %v", size, began, 2*s.plan.Delay)
		}
	})
}

// age lets a pool grow older. Mostly it is then new, or a guard old: its first readings of the
// clocks are fresh, or about to be dropped.
func (s *stage) age() {
	age := pick(s.r, []time.Duration{time.Second, s.plan.TTL, between(s.r, time.Second, 2*s.plan.TTL)})
	s.pass(age-time.Second/2, age+time.Second/2)
}

// noticing returns how long a pool may take to notice a wrong clock: until its next reading, and to
// compare the other clocks.
func (p plan) noticing() time.Duration { return time.Second + 5*p.NodeTimeout }

// lateTopUp lets Extend overtake the request that gives the rest of a lease to a slow node. Another
// node misses that Extend.
func lateTopUp(s *stage) {
	const ms = time.Millisecond
	slow, absent := s.holder.links[2], s.holder.links[1]
	s.visit(s.holder)
	s.pass(100*ms, 200*ms)
	slow.lag.Store(int64(200 * ms))
	s.visit(s.holder) // the next acquire waits behind this one
	k := s.anyKind()
	k.lease = 4 * time.Second
	if s.r.IntN(2) == 0 {
		k.method, k.names, k.reads = byLock, k.names[:1], true
	}
	s.hold(s.holder, k, func(h *hold) {
		s.pass(300*ms, 370*ms)
		absent.close(&absent.there, 2*k.lease)
		s.check.troubled(s.nodes[1], 2*k.lease)
		s.holder.extend(h, 0, time.Second)
		s.holder.stay(h, k.lease)
	})
}

// adopterCutOff cuts an adopter off after its requests have arrived. Another one asks meanwhile,
// and again afterwards.
func adopterCutOff(s *stage) {
	s.visit(s.rival)
	o := s.handOff()
	if o == nil {
		return
	}
	d := between(s.r, 4*time.Second, 8*time.Second)
	for i, l := range s.rival.links {
		l.close(&l.back, d)
		s.check.troubled(s.nodes[i], d)
	}
	s.rival.adopt(s.r, o, func(*hold) {})
	s.pass(0, 2*time.Second)
	s.third.adopt(s.r, o, func(*hold) {})
	s.pass(d, d+2*time.Second)
	s.third.adopt(s.r, o, func(*hold) {})
}

// usedHandoff presents a used string while the resource changes hands again and again.
func usedHandoff(s *stage) {
	o := s.handOff()
	if o == nil {
		return
	}
	s.rival.adopt(s.r, o, func(*hold) {})
	s.pass(2*s.plan.TTL, 3*s.plan.TTL) // beyond any minimum hold
	for range 2 {
		s.callers.Go(func() {
			for s.ctx.Err() == nil {
				s.hold(s.holder, exclusive(), func(h *hold) { s.holder.stay(h, s.plan.NodeTimeout) })
			}
		})
	}
	s.pass(time.Second, 2*time.Second)
	s.third.adopt(s.r, o, func(*hold) {})
}

// handoffLimit hands off a lock with a limit while a node is down. The string is presented after
// that limit.
func handoffLimit(s *stage) {
	pick(s.r, s.nodes).crash()
	k, limit := exclusive(), between(s.r, 4*time.Second, s.plan.TTL)
	k.terms = pick(s.r, []terms{{lease: limit}, {maxHold: limit}})
	var o *handoff
	s.hold(s.holder, k, func(h *hold) {
		s.pass(limit/2, limit*3/4)
		o = s.holder.handOff(h, s.plan.TTL)
	})
	if o == nil {
		s.check.report(ruleRefused, "a lock with %v was not handed off", k.terms)
		return
	}
	if s.r.IntN(2) == 0 {
		s.holder.kill()
	}
	sleep(s.ctx, time.Second-o.expires.ago())
	s.rival.adopt(s.r, o, func(*hold) {})
}
