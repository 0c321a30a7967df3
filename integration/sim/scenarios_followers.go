package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/testkit/peer"
)

// In these scenarios the calls of one pool follow each other. They play in place of some random
// schedules, see newPlan.
var followerScenarios = []*scenario{
	{"hot-resource", calm, func(p *plan, r *rand.Rand) {
		anySize(p, r)
		p.HandsOver, p.Delay = true, min(p.Delay, 5*time.Millisecond)
	}, hotResource},
	{"long-run", calm, shortLived, longRun},
	{"dismissed-follower", calm, withinReach, dismissedFollower},
	{"other-key-taken", isolation, func(p *plan, r *rand.Rand) { threeOrFive(p, r); nearby(p, r) }, otherKeyTaken},
	{"late-pass", isolation, withinReach, latePass},
	{"troubled-pass", isolation, withinReach, troubledPass},
	{"ends-before-pass", isolation, withinReach, endsBeforePass},
	{"lost-predecessor", operator, withinReach, lostPredecessor},
	{"fault-at-gate", storm, withinReach, faultAtGate},
	{"restart-at-gate", amnesia, withinReach, restartAtGate},
	{"frozen-at-gate", isolation, withinReach, frozenAtGate},
}

// withinReach leaves time for a run of several locks.
func withinReach(p *plan, r *rand.Rand) { anySize(p, r); nearby(p, r) }

// shortLived has a TTL whose drift allowance is shorter than a run.
func shortLived(p *plan, r *rand.Rand) {
	withinReach(p, r)
	p.TTL, p.Failover, p.NodeTimeout, p.Retry = time.Second, 0, 250*time.Millisecond, 5*time.Millisecond
}

// turn is a call of a run, and its work.
type turn struct {
	call
	body func(*hold)
}

// lineUp lets calls of the holder's pool wait in this order, and then frees their resource. The
// rival asks from the second turn on. lineUp returns when all calls have.
func (s *stage) lineUp(turns ...turn) {
	var calls sync.WaitGroup
	defer calls.Wait()
	s.visit(s.holder)
	s.visit(s.rival)
	s.hold(s.third, exclusive(), func(*hold) {
		for i, t := range turns {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(s.ctx, 4*s.plan.wait())
				defer cancel()
				_ = s.holder.with(ctx, t.call, func(h *hold) {
					if i == 1 {
						calls.Go(func() { s.challenge(s.rival) })
					}
					t.body(h)
				})
			})
			sleep(s.ctx, 10*time.Millisecond)
		}
	})
}

// brief returns a turn that works until its follower has its grants, and then does something.
func (s *stage) brief(then func(*hold)) turn {
	return turn{plainCall(s.r, shared), func(h *hold) {
		h.c.stay(h, 5*s.plan.Delay)
		if then != nil {
			then(h)
		}
	}}
}

// lasting returns a turn that works for up to d.
func (s *stage) lasting(d time.Duration) turn {
	d = between(s.r, d/8, d)
	return turn{plainCall(s.r, shared), func(h *hold) { h.c.stay(h, d) }}
}

// awaitLeftovers waits until the checker would have seen a key that stays behind. At the end of the
// schedule, the node with that key may be dead.
func (s *stage) awaitLeftovers() { sleep(s.ctx, 8*time.Second) }

// hotResource lets three pools make payments on one resource.
func hotResource(s *stage) {
	var pools sync.WaitGroup
	defer pools.Wait()
	for _, c := range s.clients {
		r := fork(s.r)
		pools.Go(func() {
			for range 3 {
				c.burst(r, shared, 8)
			}
		})
	}
}

// longRun passes a key on many times. Its expiry must keep up with each follower's deadline. One
// call has a shorter TTL, and renews its lock.
func longRun(s *stage) {
	var turns []turn
	for range 10 {
		turns = append(turns, turn{exclusive(), func(h *hold) { h.c.stay(h, 8*time.Millisecond) }})
	}
	short := s.brief(func(h *hold) { s.holder.extend(h, 0, time.Second) })
	short.call = exclusive()
	short.ttl = s.plan.TTL / 2
	s.lineUp(append(turns, short, turns[0])...)
}

// dismissedFollower lets locks of a run do each of the things that a follower must not overlap.
func dismissedFollower(s *stage) {
	r := fork(s.r)
	for _, t := range []turn{
		s.brief(func(h *hold) { s.holder.reserve(r, h) }),
		s.brief(func(h *hold) { s.holder.handOff(h, time.Second) }),
		s.brief(func(h *hold) { s.holder.stay(h, time.Second) }),
		s.interrupted(func(*hold) {}),
	} {
		s.lineUp(s.brief(nil), t, s.brief(nil), s.brief(nil))
	}
}

// interrupted returns a turn that does something, and then gives up a write.
func (s *stage) interrupted(first func(*hold)) turn {
	t := s.brief(func(h *hold) {
		first(h)
		ctx, cancel := context.WithTimeout(h.work, s.plan.Delay)
		defer cancel()
		s.hangingWrite(ctx, h)
	})
	t.works = true
	return t
}

// otherKeyTaken lets a follower want a second resource. First another pool holds that, and then one
// node has a revocation mark for it. That node denies the follower, but gets the pass.
func otherKeyTaken(s *stage) {
	one, both := s.brief(nil), s.brief(nil)
	one.names, both.names = shared[:1], shared[:2]
	var run sync.WaitGroup
	var mark string
	s.hold(s.rival, call{method: byLock, names: shared[1:2]}, func(h *hold) {
		mark = protocol.RevokedPrefix + h.Token()
		run.Go(func() { s.lineUp(one, one, both) })
		sleep(s.ctx, 2*time.Second)
	})
	run.Wait()
	if mark == "" { // after a violation
		return
	}

	n := pick(s.r, s.nodes)
	n.Do(func() {
		n.Keys[keyOf(shared[1])] = peer.Value{S: mark, Expires: n.Now().Add(2 * time.Second)}
	})
	s.lineUp(one, both)
	s.awaitLeftovers()
}

// latePass holds a pass up on its way to one node, which refuses its repetitions. It arrives just
// after the follower's release.
func latePass(s *stage) {
	late := between(s.r, 3500*time.Millisecond, 4*time.Second)
	var isRepeated atomic.Bool
	accident := func(f *fate) {
		if isRepeated.Swap(true) {
			f.refusal = noPermission
		} else {
			f.there = late
		}
	}
	first := s.brief(func(*hold) {
		s.holder.links[0].toPasses.Store(&accident)
		s.check.troubled(s.nodes[0], late)
	})
	s.lineUp(first, turn{plainCall(s.r, shared), func(h *hold) { h.c.stay(h, late-20*time.Millisecond) }})
	s.awaitLeftovers()
}

// troublePasses lets the same accident happen to every pass of the holder's pool for a while, on
// some of its links or on all.
func (s *stage) troublePasses(d time.Duration) {
	late := between(s.r, s.plan.NodeTimeout, 4*time.Second)
	accident := pick(s.r, []func(*fate){
		func(f *fate) { f.lost = true },
		func(f *fate) { f.lost = true },
		func(f *fate) { f.mute = true },
		func(f *fate) { f.there = late },
		func(f *fate) { f.there = late },
		func(f *fate) { f.again = late },
		func(f *fate) { f.refusal = noPermission },
	})
	for _, i := range s.r.Perm(s.plan.Nodes)[:pick(s.r, []int{1, s.plan.Need, s.plan.Nodes})] {
		l := s.holder.links[i]
		l.toPasses.Store(&accident)
		s.check.troubled(s.nodes[i], d+late)
		s.during(d, func() { l.toPasses.Store(nil) })
	}
	s.stats.fault("pass troubled")
}

// troubledPass keeps passes from arriving once and in time, while followers work and are followed.
func troubledPass(s *stage) {
	first := s.brief(func(*hold) { s.troublePasses(between(s.r, time.Second/2, 4*time.Second)) })
	if s.r.IntN(2) == 0 {
		s.lineUp(first, s.lasting(4*time.Second), s.brief(nil))
	} else {
		s.lineUp(first, s.brief(nil), s.lasting(4*time.Second))
	}
	s.awaitLeftovers()
}

// endsBeforePass ends a follower in ways that must keep its keys, which may still have its
// predecessor's token.
func endsBeforePass(s *stage) {
	first := s.brief(func(*hold) { s.troublePasses(between(s.r, time.Second/10, 2*time.Second)) })
	closes := s.brief(func(h *hold) {
		s.holder.redeploy(pick(s.r, []time.Duration{0, time.Second}))
		s.pass(3*time.Second, 4*time.Second)
	})
	s.lineUp(first, pick(s.r, []turn{
		closes,
		s.interrupted(func(*hold) {}),
		s.interrupted(func(*hold) { s.holder.redeploy(0) }),
		s.brief(func(h *hold) { s.holder.handOff(h, time.Second) }),
	}))
	s.awaitLeftovers()
}

// lostPredecessor revokes a lock or deletes its key, before or after its follower has its grants.
// Only the answers to Unlock show that.
func lostPredecessor(s *stage) {
	f := pick(s.r, []fault{operatorFaults[0], operatorFaults[0], deletion})
	wait := pick(s.r, []time.Duration{0, 5 * s.plan.Delay, 5 * s.plan.Delay})
	first := turn{exclusive(), func(*hold) {
		sleep(s.ctx, wait)
		s.nemesis.hit(f)
	}}
	s.lineUp(s.brief(nil), first, s.lasting(4*time.Second), s.brief(nil))
}

// faultAtGate lets a fault of a node or its links happen in each turn of a run.
func faultAtGate(s *stage) {
	s.nemesis.kinds = slices.Concat(otherFaults, linkFaults)
	hit := func(*hold) { s.nemesis.hit(s.nemesis.draw()) }
	s.lineUp(s.brief(nil), s.brief(hit), s.brief(hit), s.lasting(s.plan.TTL), s.brief(nil))
}

// restartAtGate restarts nodes while a follower asks, waits or has just begun.
func restartAtGate(s *stage) {
	nodes, k := s.nemesis.shuffled()[:pick(s.r, []int{1, s.plan.Need})], pick(s.r, []keeps{nothing, everything, keysGone})
	wait := between(s.r, 0, pick(s.r, []time.Duration{0, 6 * s.plan.Delay}))
	restarts := turn{plainCall(s.r, shared), func(h *hold) {
		sleep(s.ctx, wait)
		for _, n := range nodes {
			n.crash()
			n.start(k)
			s.check.troubled(n, time.Second)
		}
		h.c.stay(h, 8*s.plan.Delay)
	}}
	s.lineUp(s.brief(nil), restarts, s.lasting(s.plan.TTL), s.brief(nil))
}

// frozenAtGate stops the process while a follower waits, or as its gate opens. Its grants may have
// expired when the process goes on.
func frozenAtGate(s *stage) {
	d, wait := between(s.r, s.plan.TTL/2, 2*s.plan.TTL), between(s.r, 0, 8*s.plan.Delay)
	stop := pick(s.r, []func(time.Duration){s.holder.machine.freeze, s.holder.machine.suspend})
	first := turn{plainCall(s.r, shared), func(h *hold) {
		s.during(wait, func() {
			s.check.mu.Lock()
			s.holder.trouble = s.now() + d
			s.check.mu.Unlock()
			stop(d)
			s.during(d-time.Second, func() { s.challenge(s.third) })
		})
		h.c.stay(h, 5*s.plan.Delay)
	}}
	s.lineUp(s.brief(nil), first, s.lasting(4*time.Second), s.brief(nil))
}
