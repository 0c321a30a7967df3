package sim

import (
	"math/rand/v2"
	"time"

	"github.com/redlock/redlock/internal/testkit/coarse"
)

// tickScenarios play in place of some of the random schedules that have a tick, see newPlan.
var tickScenarios = []*scenario{
	{"ticking-clock", calm, ticking, tickingClock},
	{"ticking-lease", calm, ticking, tickingLease},
}

// ticking gives the holder the clock of Windows, and nodes whose round trips hide no tick.
func ticking(p *plan, r *rand.Rand) {
	anySize(p, r)
	p.Tick, p.Delay = coarse.WindowsTick, min(p.Delay, 200*time.Microsecond)
}

// tickingClock takes some twenty locks a second, in turn with a client whose clock is exact.
func tickingClock(s *stage) {
	s.visit(s.holder)
	s.visit(s.rival)
	for range 40 {
		for _, c := range []*client{s.holder, s.rival} {
			s.pass(20*time.Millisecond, 30*time.Millisecond)
			s.hold(c, try(), func(*hold) {})
		}
	}
}

// tickingLease lets leases run out whose drift allowance, without the tick, is less than a tick. A
// rival waits for each.
func tickingLease(s *stage) {
	for range 8 {
		s.pass(100*time.Millisecond, 200*time.Millisecond)
		k := exclusive()
		k.lease = between(s.r, 300*time.Millisecond, time.Second)
		s.hold(s.holder, k, func(*hold) {
			s.check.look()
			s.visit(s.rival)
		})
	}
}
