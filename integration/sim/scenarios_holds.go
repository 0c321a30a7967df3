package sim

import "time"

var holdScenarios = []*scenario{
	{"min-hold", operator, anySize, minHold},
	{"min-hold-in-rollout", rollout, anySize, minHoldInRollout},
	{"long-lease", rollout, anySize, longLease},
	{"long-lease-ends-early", operator, anySize, longLeaseEndsEarly},
	{"resized-lease", isolation, anySize, resizedLease},
	{"longer-lease-too-late", calm, nearby, longerLeaseTooLate},
}

// minHold ends a process long before its minimum hold is over: after its work, which WithMaxHold
// may end, or with WithOnce in the middle of it.
func minHold(s *stage) {
	k := s.anyKind()
	k.minHold = pick(s.r, []time.Duration{500 * time.Millisecond, between(s.r, s.plan.TTL, 8*s.plan.TTL)})
	k.once, k.maxHold = s.r.IntN(2) == 0, pick(s.r, []time.Duration{0, max(k.minHold/8, 2*s.plan.NodeTimeout)})
	var got time.Duration
	s.hold(s.holder, k, func(h *hold) {
		got = h.freeAt - k.minHold
		s.holder.stay(h, between(s.r, 0, pick(s.r, []time.Duration{0, k.minHold / 2})))
		if k.runsOnce() && k.minHold > 2*s.plan.TTL && s.r.IntN(2) == 0 {
			// A crash leaves the keys for a TTL at least.
			s.holder.kill()
		}
	})
	s.holder.pool.Load().end(pick(s.r, []time.Duration{0, time.Second}))
	s.freeAfter(got, k.minHold)
}

// minHoldInRollout restarts all nodes under a minimum hold, and only then ends its process.
func minHoldInRollout(s *stage) {
	k := s.anyKind()
	k.minHold = between(s.r, 8*s.plan.TTL, 10*s.plan.TTL)
	var got time.Duration
	s.hold(s.holder, k, func(h *hold) { got = h.freeAt - k.minHold })
	s.pass(time.Second, s.plan.TTL)
	s.nemesis.rollUnpaced()
	s.pass(downtime, s.plan.TTL)
	s.holder.pool.Load().end(0)
	s.freeAfter(got, k.minHold)
}

// longLease holds a lease above the guard to its end. Its process may die, before or after the
// nodes have restarted.
func longLease(s *stage) {
	k := s.anyKind()
	k.lease = between(s.r, 8*s.plan.TTL, 10*s.plan.TTL)
	s.hold(s.holder, k, func(h *hold) {
		if s.r.IntN(3) > 0 {
			s.pass(time.Second, s.plan.TTL)
			s.nemesis.rollUnpaced()
			s.pass(downtime, s.plan.TTL)
		}
		if s.r.IntN(2) == 0 {
			s.holder.kill()
		}
		s.freeAfter(h.got, k.lease)
	})
}

// longLeaseEndsEarly revokes such a lease, or hands it off and dies. Either frees it within a
// guard.
func longLeaseEndsEarly(s *stage) {
	k := s.anyKind()
	k.lease = time.Hour
	s.hold(s.holder, k, func(h *hold) {
		s.pass(0, pick(s.r, []time.Duration{0, 2 * s.plan.TTL}))
		began := s.now()
		if h.reads || s.r.IntN(2) == 0 {
			s.mustRevoke(h)
		} else {
			s.holder.handOff(h, k.lease)
			s.holder.kill()
		}
		s.freeBetween(began, began+s.plan.TTL+s.plan.TTL/3)
	})
}

// freeAfter checks that a resource that was locked at some moment becomes free d later, within the
// drift.
func (s *stage) freeAfter(locked, d time.Duration) {
	allowance := d/100 + 2*s.plan.NodeTimeout
	s.freeBetween(locked+d-allowance, locked+d+allowance)
}

// freeBetween checks when a rival gets the resource. It may take a poll to notice an expiry.
func (s *stage) freeBetween(earliest, latest time.Duration) {
	if sleep(s.ctx, earliest-s.plan.wait()-s.now()) { // in time to give the nodes their votes
		s.holdWithin(latest+time.Second-s.now(), s.rival, exclusive(), func(h *hold) {
			if h.got < earliest {
				s.check.report(ruleCovered, "%v, but it should be held until %v", h, earliest)
			}
		})
	}
}
