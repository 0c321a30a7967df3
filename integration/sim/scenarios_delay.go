package sim

import (
	"math/rand/v2"
	"time"
)

var delayScenarios = []*scenario{
	{"late-reader", isolation, func(p *plan, r *rand.Rand) { anySize(p, r); p.Delay = min(p.Delay, time.Millisecond) }, lateReader},
}

// lateReader stops a process after the requests of its TryLock have left. The grants arrive in
// time, and are read late.
func lateReader(s *stage) {
	s.visit(s.holder)
	s.pass(300*time.Millisecond, 400*time.Millisecond) // between two readings of the clocks
	lag := s.plan.NodeTimeout / 8
	for _, l := range s.holder.links {
		l.lag.Store(int64(lag))
	}
	defer time.AfterFunc(lag/2, func() { s.holder.machine.freeze(min(s.plan.patience()+2*s.plan.NodeTimeout, s.plan.TTL/2)) }).Stop()
	s.hold(s.holder, try(), func(*hold) { s.challenge(s.rival) })
}
