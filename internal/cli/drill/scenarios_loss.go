package drill

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock"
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
	s.showFor(s.ttl)
	s.checkBlocked(r, since)
	s.step("start", "the stopped nodes")
	if err := s.start(s.lastNodes(s.majority())...); err != nil {
		return err
	}
	s.checkRecovery(b)
	return nil
}

// checkLoss waits for the loss of the lock, and checks that it came in time.
func (s *scenarioRun) checkLoss(lock *redlocktest.RecordedLock) {
	s.step("wait", "for the deadline of client A's lock")
	deadline := lock.ValidUntil()
	lost := s.waitFor(s.patience(), func() bool {
		if lock.Valid() {
			deadline = lock.ValidUntil()
		}
		return lock.Err() != nil
	})
	if r, ok := s.lossOf(lock.Token()); lost && ok {
		late := r.At - r.Deadline
		s.timeline.event(time.Now(), plain, "deadline", "was at %.3f; reported %.1f ms later, %.1f ms before another client could own the lock",
			deadline.Sub(s.timeline.start).Seconds(), milliseconds(late), milliseconds(driftAllowance(s.ttl)-late))
	}
	s.promise("lost", "a lock that cannot be renewed is lost: its holder is told, and Valid() is false", lost && errors.Is(lock.Err(), redlock.ErrLost) && !lock.Valid())
}

// lossOf waits for the record of the loss.
func (s *scenarioRun) lossOf(token string) (loss redlocktest.Record, found bool) {
	s.waitFor(time.Second, func() bool {
		for _, r := range s.history.Records() {
			if r.Kind == redlocktest.Lost && r.Hold == token {
				loss, found = r, true
			}
		}
		return found && len(s.events) == 0
	})
	return loss, found
}

// checkBlocked stops the contender, and checks that it got no lock after since, when a majority went away. An answer from before may arrive
// up to a node timeout later.
func (s *scenarioRun) checkBlocked(r *contender, since time.Time) {
	r.stop()
	in := r.succeededAfter(since.Add(s.nodeTimeout))
	_, tries := r.firstSuccess()
	s.timeline.event(time.Now(), plain, "client B", "tried %d times, got the lock: %v", tries, yesNo(in))
	s.promise("blocked", fmt.Sprintf("without a majority, nobody gets the lock (%d tries)", tries), !in)
}

func yesNo(b bool) string {
	if b {
		return "YES"
	}
	return "no"
}

// checkRecovery checks that c gets the lock now.
func (s *scenarioRun) checkRecovery(c *client) {
	lock, err := s.acquire(c)
	ok := err == nil && s.release(c, lock)
	s.promise("recover", "after the repair, the lock can be acquired again within two TTLs", ok)
}

// forgetLock restarts a node that a lock needs for its majority, so that the node forgets the lock.
func forgetLock(s *scenarioRun) error {
	a, b, err := s.twoClients()
	if err != nil {
		return err
	}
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

	// Nodes m to n-1 are stopped, and node m-1 forgets the lock. Together they are a majority that does not know client A's lock. Client A
	// must not reach them, or it would give them the lock again.
	all := s.lastNodes(n)
	s.step("cut", "client A off from all nodes, so that it cannot give them the lock again")
	s.changeLinks("cut off", true, all, []*client{a}, func(p *redlocktest.Proxy) { p.BlackHole(true) })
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
	s.timeline.event(time.Now(), plain, "now", "%d of %d nodes are empty, and client A has its lock for another %s", len(back), n, ms(time.Until(deadline)))
	s.waitFor(s.patience()+s.ttl, func() bool {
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
	s.promise("guarded", fmt.Sprintf("nobody gets the lock from nodes that have forgotten it, until it has expired (%d tries)", tries), at.IsZero() || at.After(deadline))
	s.promise("recover", "after that the next client gets the lock, within about two TTLs", !at.IsZero())
	s.step("repair", "the network")
	s.changeLinks("cut off", false, all, []*client{a}, func(p *redlocktest.Proxy) { p.BlackHole(false) })
	if lock.Valid() { // a broken promise; release it all the same
		s.release(a, lock)
	}
	return nil
}

// frozenMajority freezes a majority until the lock has ended. After that the nodes execute the requests of that time.
func frozenMajority(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	frozen := s.lastNodes(s.majority())
	s.step("freeze", "%d of %d nodes, for both clients", s.majority(), s.nodes.Len())
	s.changeLinks("frozen", true, frozen, s.clients, (*redlocktest.Proxy).Freeze)
	since := time.Now()
	s.checkLoss(lock)
	s.step("wait", "another TTL, while the majority hangs")
	s.showFor(s.ttl)
	s.checkBlocked(r, since)
	s.step("thaw", "the nodes: they execute the requests that came meanwhile")
	s.changeLinks("frozen", false, frozen, s.clients, (*redlocktest.Proxy).Thaw)
	s.checkRecovery(b)
	return nil
}

// changeLinks breaks or repairs connections between clients and nodes.
func (s *scenarioRun) changeLinks(what string, broken bool, nodes []int, clients []*client, do func(*redlocktest.Proxy)) {
	for _, i := range nodes {
		for _, c := range clients {
			if broken {
				s.recordFault(what, i, c)
			}
			do(c.links[i])
			if !broken {
				s.recordHealed(what, i, c)
			}
		}
	}
}

// partition cuts the holder off from a majority. The other client reaches all nodes.
func partition(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	cut := s.lastNodes(s.majority())
	s.step("cut", "client A off from %d of %d nodes; client B reaches all of them", s.majority(), s.nodes.Len())
	s.changeLinks("cut off", true, cut, []*client{a}, func(p *redlocktest.Proxy) { p.BlackHole(true) })
	deadline := lock.ValidUntil()
	s.checkLoss(lock)
	s.waitFor(s.patience(), func() bool { at, _ := r.firstSuccess(); return !at.IsZero() })
	r.stop()
	at, tries := r.firstSuccess()
	if !at.IsZero() {
		s.timeline.event(at, green, "client B", "got the lock at its try %d", tries)
	}
	s.promise("shut-out", "the other client does not get the lock before the holder's has expired", at.IsZero() || at.After(deadline))
	s.promise("next", "it gets the lock after that, although the holder cannot release it", !at.IsZero())
	s.step("repair", "the network")
	s.changeLinks("cut off", false, cut, []*client{a}, func(p *redlocktest.Proxy) { p.BlackHole(false) })
	s.checkRecovery(a)
	return nil
}
