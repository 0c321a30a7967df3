package sim

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// In these scenarios work is told to stop while a rival waits for its resource.
var writeScenarios = []*scenario{
	{"short-work-at-hang-up", calm, anySize, shortWorkAtHangUp},
	{"write-at-hang-up", calm, anySize, writeAtHangUp},
	{"write-times-out", calm, anySize, writeTimesOut},
	{"write-at-close", operator, anySize, writeAtClose},
	{"write-at-max-hold", calm, anySize, writeAtMaxHold},
	{"write-in-outage", storm, threeOrFive, writeInOutage},
	{"close-under-lock", operator, anySize, closeUnderLock},
}

// anyWork returns a call that runs a function under a write lock, mostly without options.
func (s *stage) anyWork() call {
	k := pick(s.r, []call{{method: byDo, names: shared[:1]}, {method: byDo, names: shared[:2]}, {method: byLead, names: shared[:1]},
		{method: byLock, names: shared[:1], works: true}})
	if s.r.IntN(4) == 0 {
		k.grace = between(s.r, 2*time.Second, s.plan.TTL/3)
	}
	return k
}

// beforeRival runs body under the holder's lock while the rival waits. The rival must get the lock
// within the time that body returns. It may take a poll to notice an expiry.
func (s *stage) beforeRival(ctx context.Context, k call, body func(*hold) time.Duration) {
	var rival sync.WaitGroup
	var latest moment
	waits, giveUp := context.WithCancel(s.ctx)
	defer giveUp()
	began := s.now()
	if err := s.holder.with(ctx, k, func(h *hold) {
		rival.Go(func() {
			if err := s.rival.with(waits, exclusive(), func(*hold) {}); err != nil {
				s.rival.refused(shared[0], began, err)
			}
		})
		s.pass(time.Second, 2*time.Second)
		blocks := body(h)
		latest.in(blocks + blocks/100 + 2*s.plan.NodeTimeout + time.Second)
	}); err != nil {
		s.holder.refused(k.names[0], began, err)
		return
	}
	defer time.AfterFunc(-latest.ago(), giveUp).Stop()
	rival.Wait()
}

// hangingWrite sends a write that only the end of ctx ends. It lands as late as may be.
func (s *stage) hangingWrite(ctx context.Context, h *hold) { h.c.write(ctx, h, s.plan.Time, 1) }

// shortWorkAtHangUp finishes its write within the grace, and blocks the resource for no extra time.
func shortWorkAtHangUp(s *stage) {
	ctx, hangUp := context.WithCancel(s.ctx)
	defer hangUp()
	s.beforeRival(ctx, call{method: byDo, names: shared[:1+s.r.IntN(2)]}, func(h *hold) time.Duration {
		hangUp()
		s.holder.write(h.work, h, between(s.r, 0, h.graceOfWork()), 1)
		return 0
	})
}

// writeAtHangUp ends the caller's ctx, by a cancellation or a deadline. The write has the
// function's ctx, or goes on using the caller's.
func writeAtHangUp(s *stage) {
	k, after := s.anyWork(), between(s.r, 4*time.Second, s.plan.TTL)
	ctx, hangUp := context.WithTimeout(s.ctx, pick(s.r, []time.Duration{after, s.plan.Time}))
	defer hangUp()
	defer time.AfterFunc(after+time.Millisecond, hangUp).Stop()
	s.beforeRival(ctx, k, func(h *hold) time.Duration {
		if k.method == byLock || s.r.IntN(3) == 0 { // the caller's end does not reach Lock.Do
			s.hangingWrite(ctx, h)
		} else {
			s.hangingWrite(h.work, h)
		}
		return h.graceOfWork()
	})
}

// writeTimesOut gives the write a timeout of its own. The process may end as soon as the call has
// returned.
func writeTimesOut(s *stage) {
	s.beforeRival(s.ctx, s.anyWork(), func(h *hold) time.Duration {
		s.timeOut(h)
		if s.r.IntN(2) == 0 {
			s.during(4*s.plan.Delay, s.holder.kill)
		}
		return h.graceOfWork()
	})
}

func (s *stage) timeOut(h *hold) {
	ctx, cancel := context.WithTimeout(h.work, between(s.r, 0, s.plan.TTL))
	defer cancel()
	s.hangingWrite(ctx, h)
}

// writeAtClose interrupts the write with Close, or with a Shutdown that runs out of time.
func writeAtClose(s *stage) {
	s.beforeRival(s.ctx, s.anyWork(), func(h *hold) time.Duration {
		s.holder.redeploy(pick(s.r, []time.Duration{0, time.Second}))
		s.hangingWrite(h.work, h)
		return h.graceOfWork()
	})
}

// writeAtMaxHold lets WithMaxHold end the work.
func writeAtMaxHold(s *stage) {
	k := s.anyWork()
	if k.method == byLead { // it would campaign again
		k.method = byDo
	}
	k.maxHold = between(s.r, s.plan.TTL/2, 2*s.plan.TTL)
	s.beforeRival(s.ctx, k, func(h *hold) time.Duration {
		s.hangingWrite(h.work, h)
		return h.graceOfWork()
	})
}

// writeInOutage interrupts the write, and then cuts the holder off or restarts nodes. The keys may
// stay for a TTL, and the nodes may have to wait for their votes.
func writeInOutage(s *stage) {
	s.beforeRival(s.ctx, s.anyWork(), func(h *hold) time.Duration {
		s.timeOut(h)
		if r := fork(s.r); r.IntN(2) == 0 {
			s.during(between(r, 0, 2*s.plan.Delay), func() { s.restartSome(r) })
		} else {
			for i, l := range s.holder.links[r.IntN(s.plan.Nodes):] {
				s.check.troubled(s.nodes[s.plan.Nodes-1-i], s.plan.TTL)
				l.close(&l.there, s.plan.TTL)
			}
		}
		return s.plan.wait()
	})
}

// restartSome restarts any number of nodes, which lose their locks.
func (s *stage) restartSome(r *rand.Rand) {
	for _, n := range s.nodes[r.IntN(s.plan.Nodes):] {
		n.crash()
		n.start(keysGone)
	}
}

// closeUnderLock closes the pool under work that has a lock from Lock, and needs a moment to stop.
// The keys stay for a TTL at most, also those of a long lease.
func closeUnderLock(s *stage) {
	k := exclusive()
	k.reads, k.lease = s.r.IntN(4) == 0, pick(s.r, []time.Duration{0, time.Hour})
	s.beforeRival(s.ctx, k, func(h *hold) time.Duration {
		s.holder.redeploy(0)
		s.holder.stay(h, s.plan.TTL)
		s.pass(time.Second, 2*time.Second)
		return s.plan.TTL
	})
}
