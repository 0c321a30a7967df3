package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

var turnScenarios = []*scenario{
	{"zones", calm, zoned, zones},
	{"zone-down", minority, zoned, func(s *stage) { pick(s.r, s.nodes).crash(); zones(s) }},
	{"zone-slow", minority, func(p *plan, r *rand.Rand) { zoned(p, r); p.Nodes, p.Clients = 5, 3 }, slowZone},
	{"dead-holder", calm, anySize, func(s *stage) { queue(s, (*client).kill) }},
	{"mixed-queue", calm, anySize, func(s *stage) { queue(s, func(*client) {}) }},
	{"new-waiter", calm, func(p *plan, r *rand.Rand) { p.Delay = between(r, p.farthest()/4, p.farthest()) }, newWaiter},
	{"multi-among-readers", calm, anySize, multiAmongReaders},
	{"multi-yields", calm, anySize, multiYields},
	{"starving-multi", calm, anySize, starvingMulti},
	{"starving-multi-dies", isolation, anySize, starvingMultiDies},
	{"mixed-fleet", calm, halfPolling, mixedFleet},
	{"many-readers", calm, func(p *plan, _ *rand.Rand) { p.Delay = 10 * time.Millisecond }, manyReaders},
	{"writer-cut-off", isolation, anySize, writerCutOff},
	{"long-retry", storm, anySize, longRetry},
}

func zoned(p *plan, r *rand.Rand) { p.Nodes, p.Clients, p.Delay = 3+r.IntN(3), 3+r.IntN(3), p.Delay/8 }

// zones puts each client nearer to other nodes, so that simultaneous calls split the vote.
func zones(s *stage) { zonesWithin(s, s.plan.farthest(), fewTimeouts) }

func zonesWithin(s *stage, farthest, timeouts time.Duration) {
	apart := between(s.r, time.Millisecond, farthest)
	for _, c := range s.clients {
		for i, l := range c.links {
			if i%len(s.clients) != c.index%len(s.nodes) {
				l.far.Store(int64(apart))
			}
		}
	}
	s.visit(s.holder)
	for i := 0; i < 10 && sleep(s.ctx, time.Second); i++ {
		s.tick(s.r, timeouts)
	}
}

// slowZone splits votes while two slow nodes wait for theirs. Other calls keep those busy, so the
// contenders' rounds end at different times.
func slowZone(s *stage) {
	for _, c := range s.clients {
		s.visit(c)
	}
	for _, n := range s.nodes[s.plan.Need:] {
		n.crash()
		n.start(nothing)
		s.check.troubled(n, s.plan.Time)
		for _, c := range s.clients {
			c.links[n.index].slow.Store(int64(s.plan.NodeTimeout * 2 / 5))
		}
	}
	for _, c := range s.clients {
		s.callers.Go(func() {
			for sleep(s.ctx, s.plan.NodeTimeout/3) {
				s.hold(c, call{method: byTry, names: []string{"beside " + c.name}}, func(*hold) {})
			}
		})
	}
	// Every other node is needed, and at a distance each request may wait for a pipeline.
	zonesWithin(s, s.plan.farthest()/2, 3*fewTimeouts)
}

// queue lines up fair readers and writers of old and new processes behind a holder. One has a wrong
// clock.
func queue(s *stage, leave func(holder *client)) {
	var calls sync.WaitGroup
	defer calls.Wait()
	s.third.machine.wall.Store(int64(pick(s.r, []time.Duration{-8 * time.Hour, 8 * time.Hour})))
	s.hold(s.holder, s.anyKind(), func(*hold) {
		for range 8 {
			c, k := pick(s.r, s.clients), fair(shared[0])
			if k.reads = s.r.IntN(3) == 0; c == s.holder {
				c = s.guest()
			}
			d := between(s.r, 0, pick(s.r, []time.Duration{0, time.Second}))
			calls.Go(func() { s.hold(c, k, func(h *hold) { c.stay(h, d) }) })
			s.pass(c.blur(), 2*c.blur())
		}
		s.pass(0, 2*time.Second)
		leave(s.holder)
	})
}

// newWaiter frees a resource while its first waiter has yet to subscribe. The holder asks again at
// once.
func newWaiter(s *stage) {
	var calls sync.WaitGroup
	defer calls.Wait()
	s.visit(s.rival)
	s.pass(time.Second, 2*time.Second)
	s.hold(s.holder, fair(shared[0]), func(*hold) {
		s.pass(time.Second, 2*time.Second)
		calls.Go(func() { s.hold(s.rival, fair(shared[0]), func(*hold) {}) })
		s.pass(s.rival.blur(), s.rival.blur()*5/4)
		calls.Go(func() { s.hold(s.holder, fair(shared[0]), func(*hold) {}) })
	})
}

// multiAmongReaders has a fair MultiLock ask for two resources that always have readers.
func multiAmongReaders(s *stage) {
	for i := range 12 {
		c, k, r := s.clients[i%3], fair(shared[i%2]), fork(s.r)
		k.reads = true
		s.callers.Go(func() {
			for s.ctx.Err() == nil {
				s.hold(c, k, func(h *hold) { c.stay(h, between(r, 300*time.Millisecond, 600*time.Millisecond)) })
			}
		})
	}
	s.pass(2*time.Second, 3*time.Second)
	s.holdWithin(time.Second+30*s.plan.Delay, pick(s.r, []*client{s.rival, s.guest()}), fair(shared[:2]...), func(*hold) {})
}

// multiYields has a holder ask for a second resource, while a fair MultiLock waits for both. A
// strict order would be a deadlock.
func multiYields(s *stage) {
	var calls sync.WaitGroup
	defer calls.Wait()
	order := s.r.Perm(2)
	s.hold(s.holder, fair(shared[order[0]]), func(*hold) {
		calls.Go(func() { s.hold(s.rival, fair(shared[:2]...), func(*hold) {}) })
		s.pass(time.Second, 10*time.Second)
		s.holdWithin(multiInsists+s.check.longest()+s.third.blur(), s.holder, fair(shared[order[1]]), func(*hold) {})
	})
}

// manyReaders has one process read with options that give each call a lock of its own. They must
// not take turns.
func manyReaders(s *stage) {
	k := exclusive()
	k.reads, k.terms = true, pick(s.r, []terms{{maxHold: s.plan.TTL}, {lease: s.plan.TTL}, {minHold: time.Second}})
	k.fair = s.r.IntN(2) == 0
	var calls sync.WaitGroup
	for range 100 {
		calls.Go(func() { s.holdWithin(time.Second, s.holder, k, func(*hold) {}) })
	}
	calls.Wait()
}

// writerCutOff partitions a process whose writers wait behind a reader. They give up, but the nodes
// see neither that nor the end of its connections.
func writerCutOff(s *stage) {
	read := exclusive()
	read.reads = true
	s.hold(s.holder, read, func(*hold) {
		s.during(between(s.r, time.Second, 2*time.Second), func() {
			for _, l := range s.rival.links {
				l.close(&l.there, s.plan.Time)
				l.close(&l.back, s.plan.Time)
			}
		})
		ctx, giveUp := context.WithCancel(s.ctx)
		for i := range 10 { // each has a place of its own
			transfer := call{method: byLock, names: []string{shared[0], fmt.Sprint("payee", i)}}
			s.callers.Go(func() { _ = s.rival.with(ctx, transfer, func(*hold) {}) })
		}
		s.challenge(s.rival)
		giveUp()
		s.holdWithin(s.check.longest()+s.third.blur(), s.third, read, func(*hold) {})
	})
}

// longRetry lets a call with long pauses meet a short outage. Other calls of its pool must not sit
// out its pause.
func longRetry(s *stage) {
	s.visit(s.holder)
	s.pass(time.Second, 2*time.Second)
	outage, full := between(s.r, time.Second, 10*time.Second), s.r.IntN(2) == 0
	for _, n := range s.nodes {
		s.check.troubled(n, outage)
		if full {
			n.Do(func() { n.Errs["acquire"] = "OOM command not allowed when used memory > 'maxmemory'." })
		} else {
			n.frozen.shut(outage)
		}
		s.during(outage, n.mend)
	}
	slow := exclusive()
	slow.retry = time.Hour
	s.callers.Go(func() { _ = s.holder.with(s.ctx, slow, func(*hold) {}) })
	early := between(s.r, 0, pick(s.r, []time.Duration{0, outage / 2}))
	sleep(s.ctx, outage-early)
	s.holdWithin(early+time.Second+30*s.plan.Delay, s.holder, exclusive(), func(*hold) {})
}
