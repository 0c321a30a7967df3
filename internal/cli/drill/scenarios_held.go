package drill

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// The scenarios in which a lock outlasts nodes that lose their data or their time.

// stopNodes stops some nodes and starts them again.
func stopNodes(how func(int) int) contestedScenario {
	return func(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
		n := how(s.nodes.Len())
		s.step("stop", "%d of %d nodes", n, s.nodes.Len())
		if err := s.stop(s.lastNodes(n)...); err != nil {
			return err
		}
		s.promise("held", "the lock is held and renewed for more than a TTL on the other nodes",
			s.keepsRenewing(a, lock, s.nodes.Len()-n))

		s.step("start", "the stopped nodes")
		if err := s.start(s.lastNodes(n)...); err != nil {
			return err
		}
		back := s.waitFor("the nodes to get the lock again", s.patience(), func() bool { return s.isEverywhere(lock) })
		s.promise("restored", "the nodes that come back get the lock, and it stays held", back && lock.Check())
		s.checkShutOut(r, a)
		s.handOver(a, b, lock)
		return nil
	}
}

// rolling restarts every node, one after the other.
func rolling(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	n, steady := s.nodes.Len(), 0
	for i := range n {
		s.step("restart", "node %d, %d of %d", i+1, i+1, n)
		from := len(a.events)
		if err := s.stop(i); err != nil {
			return err
		}
		missed := func(ev redlock.Event) bool { return ev.Name == "node_lost" && ev.Node == s.nodes.Addr(i) }
		s.waitFor("client A to miss the node", s.patience(), func() bool { return a.hasEventSince(from, missed) })
		if err := s.start(i); err != nil {
			return err
		}
		back := s.rejoins(i, a, b, lock)
		if back {
			steady++
		}
		if s.ctx.Err() != nil {
			return s.ctx.Err()
		}
		// Beside a node without a vote, the next stop could be an outage. Without the lock, it would
		// show nothing.
		if !back || lock.Err() != nil || i == n-1 {
			break
		}
		if err := s.afterFault(); err != nil {
			return err
		}
		if err := s.beforeFault(); err != nil {
			return err
		}
	}
	s.promise("vote-back", "each node gets its vote and the lock back, after about a TTL", steady == n)
	s.promise("held", "the lock is held all the time, while the nodes restart", lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// flush deletes the drill's data on every node, one after the other.
func flush(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	steady := 0
	for i := range s.nodes.Len() {
		from := len(a.events)
		s.step("empty", "node %d: delete the drill's data", i+1)
		s.record(redlocktest.Fault, "flushed", i, nil)
		if err := s.nodes.deleteKeys(s.ctx, i, s.keyspace.keys().Lock(s.resource), s.keyspace.keys().State()); err != nil {
			return err
		}
		s.record(redlocktest.Healed, "flushed", i, nil)
		missed := func(ev redlock.Event) bool { return ev.Name == "vote_lost" && ev.Node == s.nodes.Addr(i) }
		ok := s.waitFor("client A to notice the flush", s.patience(), func() bool { return a.hasEventSince(from, missed) })
		if s.rejoins(i, a, b, lock) && ok {
			steady++
		}
		if s.ctx.Err() != nil {
			return s.ctx.Err()
		}
		if lock.Err() != nil { // the lock is lost, so the rest would show nothing
			break
		}
	}
	s.promise("noticed", "each node that loses its data has no vote for a TTL, and then gets the lock back", steady == s.nodes.Len())
	s.promise("held", "the lock is held all the time, although each node has forgotten it once", lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// clocks sets the clocks of two nodes.
func clocks(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	noticed := true
	for k, step := range []time.Duration{time.Hour, -time.Hour} {
		i := s.nodes.Len() - 1 - k
		from, fromB := len(a.events), len(b.events)
		s.step("move the clock", "of node %d by %v", i+1, step)
		s.record(redlocktest.Fault, clockSet, i, nil)
		s.nodes.stepClock(i, step)
		s.record(redlocktest.Healed, clockSet, i, nil)
		// If a client is too busy to ask the other nodes in time, it blames its own clock, and
		// takes no new locks.
		seen := func(ev redlock.Event) bool {
			return ev.Name == "clock_stepped" && (ev.Node == s.nodes.Addr(i) || ev.Node == "")
		}
		// One of the clients notices the jump first.
		noticed = s.waitFor("a client to notice the clock", s.patience(), func() bool { return a.hasEventSince(from, seen) || b.hasEventSince(fromB, seen) }) && noticed
		s.rejoins(i, a, b, lock)
	}
	s.promise("noticed", "each node whose clock jumped has no vote for a TTL", noticed)
	s.promise("held", "the lock is held all the time", lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}
