package sim

import (
	"context"
	"sync"
	"time"
)

// In these scenarios callers wait for a resource, and must lose no more time than the library says.
// They play in place of some random schedules, see drawPlan.
var busyScenarios = []*scenario{
	{"short-failures", calm, anySize, shortFailures},
	{"late-calls", calm, anySize, lateCalls},
	{"all-hang-up", calm, anySize, allHangUp},
	{"unlock-after-close", operator, anySize, unlockAfterClose},
	{"shutdown-after-loss", operator, anySize, shutdownAfterLoss},
}

// shortFailures lets short work fail in every way, so that one lock delay follows another. Many are
// shorter than a round trip.
func shortFailures(s *stage) {
	var callers sync.WaitGroup
	defer callers.Wait()
	for _, c := range append(s.clients[:3:3], s.holder)[:3+s.r.IntN(2)] {
		own := *s
		own.r = fork(s.r)
		callers.Go(func() {
			for range 16 {
				own.failSoon(c)
			}
		})
	}
}

// failSoon makes one call whose write is given up by its own timeout, or with the caller's ctx.
func (s *stage) failSoon(c *client) {
	caller, hangUp := context.WithCancel(s.ctx)
	defer hangUp()
	began := s.now()
	if err := c.with(caller, s.anyWork(), func(h *hold) {
		if s.r.IntN(3) == 0 {
			c.failAtOnce(s.r, h)
			return
		}
		ctx, cancel := context.WithCancel(caller)
		defer cancel()
		after := between(s.r, 0, pick(s.r, []time.Duration{20 * time.Millisecond, 400 * time.Millisecond}))
		time.AfterFunc(after, pick(s.r, []context.CancelFunc{cancel, cancel, hangUp}))
		h.driverError = pick(s.r, driverErrors)
		s.hangingWrite(ctx, h)
	}); err != nil {
		c.refused(shared[0], began, err)
	}
}

// lateCalls lines up calls of two pools behind a holder. When it unlocks, about half of them are in
// the last quarter of their time.
func lateCalls(s *stage) {
	var calls sync.WaitGroup
	defer calls.Wait()
	s.hold(s.holder, exclusive(), func(*hold) {
		unlocks := time.Now().Add(10 * time.Second)
		for range 16 {
			c, k := pick(s.r, s.clients[:2]), exclusive()
			k.names, k.fair = shared[:1+s.r.IntN(8)/7], s.r.IntN(3) == 0
			ctx, cancel := context.WithDeadline(s.ctx, unlocks.Add(between(s.r, time.Second, 5*time.Second)))
			calls.Go(func() {
				defer cancel()
				_ = c.with(ctx, k, func(h *hold) { c.stay(h, 20*time.Millisecond) })
			})
			s.pass(100*time.Millisecond, 200*time.Millisecond)
		}
		sleep(s.ctx, time.Until(unlocks))
	})
}

// allHangUp ends the ctx of a pool's waiting calls just before their turn. The resource must be
// free for the next caller.
func allHangUp(s *stage) {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, hangUp := context.WithCancel(s.ctx)
	s.hold(s.holder, exclusive(), func(*hold) {
		for range 20 {
			k := s.anyKind()
			calls.Go(func() { _ = s.holder.with(ctx, k, func(*hold) {}) })
		}
		s.pass(time.Second, 2*time.Second)
		hangUp()
	})
	hangUp()
	s.visit(s.rival)
}

// unlockAfterClose unlocks a handle a moment after Close has begun, which still frees the resource.
func unlockAfterClose(s *stage) {
	s.beforeRival(s.ctx, exclusive(), func(*hold) time.Duration {
		s.holder.redeploy(0)
		s.pass(time.Millisecond, s.plan.NodeTimeout*4/5)
		return 0
	})
}

// shutdownAfterLoss lets a function record its outcome after WithMaxHold has ended its lock, while
// Shutdown waits. It stops in good order, so no lock delay follows.
func shutdownAfterLoss(s *stage) {
	k := call{method: pick(s.r, []method{byDo, byLock}), names: shared[:1], works: true, terms: terms{maxHold: 4 * time.Second}}
	s.beforeRival(s.ctx, k, func(h *hold) time.Duration {
		s.holder.redeploy(s.plan.TTL)
		s.holder.stay(h, s.plan.TTL)
		s.pass(time.Second, 2*time.Second)
		return 0
	})
}
