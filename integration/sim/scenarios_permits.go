package sim

import (
	"context"
	"sync"
	"time"
)

var permitScenarios = []*scenario{{"semaphore", minority, anySize, fullSemaphore}}

// fullSemaphore has all clients try for the permits at one instant, and each call must get one.
// Further calls are then refused. At last a client that has waited takes over from a holder that
// unlocks or is killed.
func fullSemaphore(s *stage) {
	for _, c := range s.clients {
		s.visit(c)
	}
	k := call{method: byTry, names: []string{semaphore}, permits: 2 + s.r.IntN(6)}
	working, finish := context.WithCancel(s.ctx)
	var holders sync.WaitGroup
	defer holders.Wait()
	defer finish()
	for i := range k.permits {
		holders.Go(func() { s.hold(s.clients[i%len(s.clients)], k, func(*hold) { <-working.Done() }) })
	}
	s.pass(s.plan.TTL/2, s.plan.TTL)
	for range 10 * k.permits {
		_ = s.third.with(s.ctx, k, func(*hold) {}) // the checker judges a success
	}

	k.method, k.fair = pick(s.r, []method{byLock, byDo, byLead}), s.r.IntN(2) == 0
	s.during(5*time.Second, pick(s.r, []func(){finish, s.holder.kill}))
	s.hold(s.rival, k, func(*hold) {})
}
