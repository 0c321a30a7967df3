package drill

import (
	"cmp"
	"fmt"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// onlyNode is the first node of a set, as if there were no others.
type onlyNode struct{ nodeSet }

func (onlyNode) Len() int     { return 1 }
func (onlyNode) servers() int { return 1 }

// failover promotes a replica that does not know a held lock: first of one node among several, then
// of a lock's only node. Of the user's nodes, it fails over just one: their own locks need a while
// before they can survive the next failover.
func failover(s *scenarioRun) error {
	if s.nodes.Len() > 1 {
		if err := s.withStaleReplica(failOverOne); err != nil || s.nodes.unsupported(canStopReplication) != "" {
			return err
		}
		s.close()
		s.nodes, s.keyspace.Nodes, s.connected = onlyNode{s.nodes}, 1, false
		// The history's checks go by name, and the fences of two keyspaces are unrelated.
		s.resource = newResource()
		s.timeline.text(bold, "\n%*s  The same with one node: nobody else knows of the lock", timeWidth, "")
	}
	return s.withStaleReplica(failOverOnly)
}

// failOverOne fails over the last node of several. The other nodes know the lock.
func failOverOne(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	i, n := s.nodes.Len()-1, s.nodes.Len()
	if _, err := s.failOver(i, b); err != nil {
		return err
	}
	s.promise("held", "when one node fails over, the lock is held and renewed for more than a TTL", s.keepsRenewing(a, lock, n))
	back := s.rejoins(i, a, b, lock)
	s.record(redlocktest.Healed, failedOver, i, nil)
	s.promise("restored", "the new master gets its vote and the lock, and the lock stays held", back && lock.Check())
	if back && lock.Valid() {
		s.explainResult("one of %d nodes failed over: client A kept its lock on the others", n)
	}
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// failOverOnly fails over the only node. The new master does not know the lock.
func failOverOnly(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	// 1. Client A renews its lock on the old master until it reaches the new one. Client B tries on
	// the new one all the time.
	from, deadline := len(a.events), lock.ValidUntil()
	began, err := s.failOver(0, b)
	if err != nil {
		return err
	}
	s.waitFor("the new master's restart delay", s.patience(), func() bool {
		if lock.Valid() {
			deadline = lock.ValidUntil()
		}
		at, _ := r.firstSuccess()
		return !at.IsZero() || lock.Valid() && a.hasEventSince(from, hasName("vote_back"))
	})
	s.record(redlocktest.Healed, failedOver, 0, nil)
	at, _ := r.firstSuccess()
	early := !at.IsZero() && !at.After(deadline)
	switch {
	case early:
		s.timeline.event(at, red, "client B", "GOT THE LOCK %s after the failover, while client A had it", ms(at.Sub(began)))
	case !at.IsZero():
		s.timeline.event(at, green, "client B", "got the lock, %s after client A's had expired", ms(at.Sub(deadline)))
	case lock.Valid():
		s.timeline.event(time.Now(), green, "client A", "still has its lock, now on the new master")
		s.release(a, lock)
		s.waitFor("client B to get the lock", s.patience(), func() bool { at, _ = r.firstSuccess(); return !at.IsZero() })
	}
	r.stop()

	// 2. Check the promises.
	_, tries := r.firstSuccess()
	s.promise("alone", fmt.Sprintf("when the only node fails over, nobody else gets the lock while its holder still has it (%d tries)", tries), !early)
	s.promise("recover", "afterwards the next client gets the lock", !at.IsZero())
	if !early && !at.IsZero() {
		s.explainResult("the only node failed over: client B got no lock for %s. A new master may not know all locks, so it has no vote for %v "+
			"(the drill's restart guard and failover time)", ms(at.Sub(began)), s.keyspace.voteDelay())
	}
	if lock.Valid() { // a broken promise; release it all the same
		s.release(a, lock)
	}
	return nil
}

// withStaleReplica plays a scenario whose lock the replica of the last node does not know, if the
// drill can arrange that.
func (s *scenarioRun) withStaleReplica(play contestedScenario) error {
	return withClients(func(s *scenarioRun, a, b *client) error {
		if s.nodes.unsupported(canStopReplication) == "" {
			s.step("stop the replication", "of node %d: its replicas get no more writes", s.nodes.Len())
			if err := s.nodes.stopReplication(s.nodes.Len() - 1); err != nil {
				return err
			}
		}
		return play.begin(s, a, b)
	})(s)
}

// failOver promotes a replica of node i. Client B reaches the new master at once. Client A stays
// with the old master until that is demoted, shortly before the failover time ends.
func (s *scenarioRun) failOver(i int, b *client) (began time.Time, err error) {
	if err := cmp.Or(s.checkNothingUnplanned(), s.ctx.Err()); err != nil {
		return began, err
	}
	s.pace.noteFault()
	s.step("fail over", "node %d: a replica becomes the master; it may not know client A's lock", i+1)
	s.record(redlocktest.Fault, failedOver, i, nil)
	began = time.Now()
	var demote func() error
	err = s.showWhile("the node to fail over", func() (err error) { demote, err = s.nodes.failOver(s.ctx, i); return err })
	if err != nil {
		s.unconfirmed = true
		return began, err
	}
	b.links[i].Cut()
	if demote == nil {
		s.timeline.row(time.Now(), bold, "another master", "answers at the address of node "+fmt.Sprint(i+1)+tookText(began))
		return began, nil
	}
	s.timeline.row(time.Now(), bold, "two masters", "client B reaches the new one; client A is still connected to the old one")
	s.showFor("the old master's demotion", s.keyspace.Failover*4/5)
	if err := demote(); err != nil {
		return began, err
	}
	s.timeline.row(time.Now(), bold, "the old master is demoted", "it is a replica of the new one now, and refuses writes")
	return began, nil
}

// explainResult says what the events mean for the user.
func (s *scenarioRun) explainResult(format string, args ...any) {
	if s.ctx.Err() == nil {
		s.timeline.row(time.Now(), bold, "what it means", fmt.Sprintf(format, args...))
	}
}
