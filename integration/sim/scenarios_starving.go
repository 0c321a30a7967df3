package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// halfPolling is the deploy that removes WithPolling.
func halfPolling(p *plan, r *rand.Rand) { anySize(p, r); p.Polling = 1 + r.IntN(2) }

// mixedFleet has pools that poll and pools that queue contend for a resource that is never free.
func mixedFleet(s *stage) {
	const work = 100 * time.Millisecond
	s.repeat(s.third, exclusive(), work)
	s.repeat(s.third, exclusive(), work)
	s.pass(2*time.Second, 3*time.Second)
	s.repeat(s.holder, exclusive(), work)
	for range 5 {
		k := exclusive()
		k.reads = s.r.IntN(3) == 0
		s.holdWithin(5*time.Second+100*s.plan.Delay, s.rival, k, func(*hold) {})
	}
}

// starvingMulti has an unfair MultiLock ask for resources that are never free together.
func starvingMulti(s *stage) {
	s.holdWithin(time.Minute, pick(s.r, s.clients), s.busyAccounts(), func(*hold) {})
}

// starvingMultiDies kills such a call while it keeps a free resource from others.
func starvingMultiDies(s *stage) {
	c, k := s.guest(), s.busyAccounts()
	defer c.pool.Load().Close()
	s.callers.Go(func() {
		for c.with(s.ctx, k, func(*hold) {}) == nil {
			sleep(s.ctx, time.Second)
		}
	})
	for !s.check.isOffered(shared[0]) && sleep(s.ctx, 10*time.Millisecond) {
	}
	c.kill()
	s.holdWithin(s.check.longest()+s.third.blur(), s.third, exclusive(), func(*hold) {})
}

// busyAccounts keeps some resources busy, and returns a call for all of them and a free one.
func (s *stage) busyAccounts() call {
	all := call{method: byLock, names: []string{shared[0]}}
	for i := range 4 {
		k := call{method: byLock, names: []string{fmt.Sprint("account", i)}}
		all.names = append(all.names, k.names...)
		for range 2 {
			k.reads = s.r.IntN(3) == 0
			s.repeat(pick(s.r, s.clients), k, 400*time.Millisecond)
		}
	}
	s.pass(2*time.Second, 3*time.Second)
	return all
}

// repeat makes a call again and again until the schedule ends, and holds each lock for up to d.
func (s *stage) repeat(c *client, k call, d time.Duration) {
	r := fork(s.r)
	s.callers.Go(func() {
		for s.ctx.Err() == nil {
			s.hold(c, k, func(h *hold) { c.stay(h, between(r, d/2, d)) })
		}
	})
}
