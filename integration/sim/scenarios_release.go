package sim

import "time"

var releaseScenarios = []*scenario{
	{"overtaken-reader", isolation, nearby, overtakenReader},
	{"loss-under-new-names", operator, nil, lossUnderNewNames},
}

// overtakenReader takes a long read lease while a node connects. There the renewal that stores the
// lease comes before the acquire, which is denied because a writer waits by then.
func overtakenReader(s *stage) {
	const ms = time.Millisecond
	s.visit(s.rival)
	s.pass(100*ms, 200*ms)
	reader, late, written := try(), s.holder.links[s.r.IntN(s.plan.Nodes)], make(chan struct{})
	reader.reads = true
	s.hold(s.third, reader, func(*hold) {
		s.pass(100*ms, 200*ms)
		late.close(&late.there, 100*ms)
		reader.lease = time.Hour
		s.hold(s.holder, reader, func(*hold) {
			go func() {
				defer close(written)
				s.visit(s.rival)
			}()
			s.pass(150*ms, 200*ms)
		})
	})
	select {
	case <-written:
	case <-s.ctx.Done():
	}
}

// lossUnderNewNames swaps the names of two servers, and deletes a lock on both. Only the answers to
// Unlock show that.
func lossUnderNewNames(s *stage) {
	s.visit(s.holder)
	s.pass(time.Second, 2*time.Second)
	s.hold(s.holder, exclusive(), func(h *hold) {
		s.pass(time.Second, 2*time.Second)
		for i, n := range s.nodes[:2] {
			s.check.troubled(n, 4*time.Second)
			n.misname(s.nodes[1-i], s.holder.links[i:i+1])
		}
		s.pass(4*time.Second, 5*time.Second)
		s.check.tamper(deleted, h.Token())
		for _, n := range s.nodes[:2] {
			n.delete(keyOf(h.resources[0]))
		}
	})
}
