package drill

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// The scenarios in which a lock must be lost.

// loseMajority stops a majority of the nodes while the lock is held.
func loseMajority(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	s.step("stop", "%d of %d nodes: without a majority, no lock can be renewed or acquired", s.majority(), s.nodes.Len())
	if err := s.stop(s.lastNodes(s.majority())...); err != nil {
		return err
	}
	since := time.Now()
	s.checkLoss(lock)
	s.step("wait", "another TTL: client B must not get the lock without a majority")
	s.showFor("a TTL to pass", s.ttl)
	s.checkBlocked(r, since)
	s.step("start", "the stopped nodes")
	if err := s.start(s.lastNodes(s.majority())...); err != nil {
		return err
	}
	s.checkRecovery(b)
	return nil
}

// forgetLock restarts a node that a lock needs for its majority, so that the node forgets the lock.
func forgetLock(s *scenarioRun, a, b *client) error {
	n, m := s.nodes.Len(), s.majority()
	s.step("stop", "%d of %d nodes: the next lock has a bare majority", n-m, n)
	if err := s.stop(s.lastNodes(n - m)...); err != nil {
		return err
	}
	lock, err := s.acquire(a)
	s.promise("acquire", "the lock is acquired on a bare majority", err == nil)
	if err != nil {
		return err
	}
	r := s.startContender(b)
	defer r.stop()

	// Nodes m to n-1 are stopped, and node m-1 forgets the lock. Together they are a majority that
	// does not know client A's lock. Client A must not reach them, or it would give them the lock
	// again.
	s.step("cut", "client A off from all nodes, so that it cannot give them the lock again")
	repair := s.breakLinks(cutOff, s.lastNodes(n), a)
	s.step("restart", "node %d, which has client A's lock, and start the others", m)
	if err := s.stop(m - 1); err != nil {
		return err
	}
	back := slices.Concat([]int{m - 1}, s.lastNodes(n-m))
	if err := s.start(back...); err != nil {
		return err
	}
	deadline := lock.ValidUntil()
	if lock.Err() != nil || !lock.Valid() {
		return fmt.Errorf("the lock expired before the nodes were started: give a longer --ttl than %v", s.ttl)
	}
	s.timeline.event(time.Now(), plain, "now", "%d of %d nodes have restarted, and client A has its lock for another %s", len(back), n, ms(time.Until(deadline)))
	s.waitFor("the restart delay", s.patience()+s.ttl, func() bool {
		if lock.Valid() {
			deadline = lock.ValidUntil()
		}
		at, _ := r.firstSuccess()
		return !at.IsZero()
	})
	r.stop()
	at, tries := r.firstSuccess()
	if !at.IsZero() {
		s.timeline.event(at, green, "client B", "got the lock, %.0f ms after client A's had expired", milliseconds(at.Sub(deadline)))
	}
	s.promise("guarded", fmt.Sprintf("nobody gets the lock from nodes that may have forgotten it, until it has expired (%d tries)", tries), at.IsZero() || at.After(deadline))
	s.promise("recover", "after that the next client gets the lock, within about two TTLs", !at.IsZero())
	s.step("repair", "the network")
	repair()
	if lock.Valid() { // a broken promise; release it all the same
		s.release(a, lock)
	}
	return nil
}

// frozenMajority freezes a majority until the lock has ended. After that the nodes execute the
// requests of that time.
func frozenMajority(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	s.step("freeze", "%d of %d nodes, for both clients", s.majority(), s.nodes.Len())
	repair := s.breakLinks(frozen, s.lastNodes(s.majority()), s.clients...)
	since := time.Now()
	s.checkLoss(lock)
	s.step("wait", "another TTL, while the majority hangs")
	s.showFor("a TTL to pass", s.ttl)
	s.checkBlocked(r, since)
	s.step("thaw", "the nodes: they execute the requests that came meanwhile")
	repair()
	s.checkRecovery(b)
	return nil
}

// partition cuts the holder off from a majority. The other client reaches all nodes.
func partition(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	s.step("cut", "client A off from %d of %d nodes; client B reaches all of them", s.majority(), s.nodes.Len())
	repair := s.breakLinks(cutOff, s.lastNodes(s.majority()), a)
	deadline := lock.ValidUntil()
	s.checkLoss(lock)
	s.waitFor("client B to get the lock", s.patience(), func() bool { at, _ := r.firstSuccess(); return !at.IsZero() })
	r.stop()
	at, tries := r.firstSuccess()
	if !at.IsZero() {
		s.timeline.event(at, green, "client B", "got the lock at its try %d", tries)
	}
	s.promise("shut-out", "the other client does not get the lock before the holder's has expired", at.IsZero() || at.After(deadline))
	s.promise("next", "it gets the lock after that, although the holder cannot release it", !at.IsZero())
	s.step("repair", "the network")
	repair()
	s.checkRecovery(a)
	return nil
}
