package drill

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// The tour: a short scenario with all steps on one lock. A step begins right after the event that
// the previous one waited for, so it is printed with timeline.step, ahead of any pending events.

// tourOn returns the tour for these nodes. It is not in scenarios, so no name selects it.
func tourOn(nodes nodeSet) scenario {
	sc := scenario{name: "drill", text: "one lock while nodes fail and come back", run: tourSteps(tourWithoutFaults).begin}
	if nodes.unsupported(canStop) == "" {
		sc.maxStopped, sc.run = majorityOf, tourSteps(tourWithFaults).begin
	}
	return sc
}

// tourSteps begin when client A has the lock on all nodes, and client B has tried once to get it.
type tourSteps func(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock) error

// begin does not call waitReady: the tour shows how the lock itself waits for the nodes, and why it
// fails without them.
func (play tourSteps) begin(s *scenarioRun) error {
	if err := s.checkAccess(); err != nil {
		s.timeline.event(time.Now(), red, "not acquired", "%v", err)
		s.promise("acquire", "a free lock is acquired", false)
		return errEnded
	}
	// Client B's refusal quotes the label.
	a, err := s.newClient("client A", false, redlock.WithLabel("client A"))
	if err != nil {
		return err
	}
	b, err := s.newClient("client B", true, redlock.WithLabel("client B"))
	if err != nil {
		return err
	}
	s.connected = true

	const votes = "the nodes to vote and grant the lock"
	s.timeline.step("client A locks", "%s", s.resource)
	began := time.Now()
	lock, err := s.waitForLock(a, votes, tourPatience(s))
	if !showAttempt(s, began, lock, err) {
		s.promise("acquire", "a free lock is acquired", false)
		return errEnded
	}
	// A majority is enough for the lock, so the other nodes' answers may still be on their way. One
	// that has restarted or failed over since the last drill must get its vote first.
	full := s.waitFor(votes, tourPatience(s), func() bool { return lock.Margin() == fullMargin(s.nodes) })
	s.showPending()
	s.timeline.event(time.Now(), plain, "margin", "%d: %s", lock.Margin(), marginText(lock.Margin()))
	if !s.promise("acquire", "a free lock is acquired, on all nodes", full) {
		return errEnded
	}

	s.timeline.step("client B tries", "the same lock, on the same nodes")
	s.promise("exclude", "a second client is refused while the lock is held", isRefused(s, b, redlock.ErrHeld))
	return play(s, a, b, lock)
}

// tourPatience returns how long a step waits for something that must happen. It is long enough for
// a node to get its vote back.
func tourPatience(s *scenarioRun) time.Duration { return 2*s.ttl + time.Second }

// tourWithoutFaults waits for a renewal. Then A releases the lock, and B gets it.
func tourWithoutFaults(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock) error {
	s.timeline.step("wait", "for a renewal")
	s.promise("renew", "a held lock is renewed in time", waitForEvent(s, a, "a renewal", "renewed") && lock.Valid())

	s.timeline.step("client A unlocks", "")
	ok := s.unlock(lock)
	if ok {
		s.timeline.step("client B locks", "%s", s.resource)
		lock, ok = lockAgain(s, b)
	}
	s.promise("next", "the next client gets the lock after the release", ok && s.unlock(lock))
	return nil
}

// tourWithFaults takes first a minority of five nodes away, and then a majority.
func tourWithFaults(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock) error {
	// The embedded nodes end with the tour, so a tour that ends early need not start them.
	defer clear(s.stopped)
	if err := tourMinority(s, a, lock); err != nil {
		return err
	}
	return tourMajority(s, a, b, lock)
}

// tourMinority stops two nodes, one after the other, and starts them again. The lock must stay
// held.
func tourMinority(s *scenarioRun, a *client, lock *redlocktest.RecordedLock) error {
	first := len(a.events) // "degraded" need not come again for the second node
	for _, step := range []struct {
		left                     int
		what, says, name, prefix string
	}{
		{4, "node 5 is stopped", "4 of 5 left", "one-away", "with one of five nodes down"},
		{3, "node 4 is stopped too", "3 of 5 left: a bare majority", "two-away", "with two of five nodes down"},
	} {
		s.timeline.step(step.what, "%s", step.says)
		if err := s.stopNode(step.left); err != nil {
			return err
		}
		from := len(a.events)
		renewed := func(ev redlock.Event) bool { return ev.Name == "renewed" && ev.Granted <= step.left }
		ok := s.waitFor("a renewal", tourPatience(s), func() bool {
			return a.hasEventSince(from, hasName("lost")) || a.hasEventSince(first, hasName("degraded")) && a.hasEventSince(from, renewed)
		})
		if !s.promise(step.name, step.prefix+", the lock is held and renewed", ok && lock.Valid()) {
			return errEnded
		}
	}

	s.timeline.step("nodes 4 and 5 return", "empty, as after a crash; they get the lock again")
	ok := restart(s, 3, 4) && waitForEvent(s, a, "the nodes to get the lock again", "restored")
	if !s.promise("restore", "nodes that come back get the lock", ok && lock.Valid()) {
		return errEnded
	}
	return nil
}

// tourMajority takes three nodes away. The lock must end, and its holder must learn that before
// another client could get it.
func tourMajority(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock) error {
	told := make(chan time.Time, 1)
	defer context.AfterFunc(lock.Context(), func() { told <- time.Now() })()

	// 1. The lock cannot be renewed. It is still held.
	s.timeline.step("nodes 3 and 5 are stopped,", "only 2 of 5 answer: no majority")
	s.timeline.row(time.Now(), bold, "node 4 is frozen", "")
	err := s.stopNode(2)
	thaw := freezeNode(s, 3)
	if err = errors.Join(err, s.stopNode(4)); err != nil {
		return err
	}
	failed := waitForEvent(s, a, "a renewal to fail", "renewal_failed")
	deadline, held := lock.ValidUntil(), lock.Valid()

	// 2. Nobody else gets the lock.
	s.timeline.step("client B tries", "with the majority down")
	s.promise("blocked", "without a majority, nobody gets the lock", isRefused(s, b, redlock.ErrNoQuorum))

	// 3. The lock ends at its deadline.
	s.timeline.step("wait", "for the deadline")
	if !waitForEvent(s, a, "the lock's deadline", "lost") {
		s.promise("lost", "a lock that cannot be renewed is lost by its deadline", false)
		return errEnded
	}
	spare := s.showDeadline(deadline, (<-told).Sub(deadline))
	if spare <= 0 {
		s.timeline.event(time.Now(), red, "too late", "this machine was too busy for the drill: run it again on a quieter one")
	}
	if !s.promise("lost", "a lock that cannot be renewed is lost by its deadline, and its holder is told",
		failed && held && spare > 0 && !lock.Valid() && errors.Is(lock.Err(), redlock.ErrLost)) {
		return errEnded
	}

	s.timeline.step("all nodes return", "")
	thaw()
	return tourRecovery(s, a)
}

// tourRecovery starts the stopped nodes, and takes and releases the lock. Its key must be left
// nowhere, not even on the node that was frozen.
func tourRecovery(s *scenarioRun, a *client) error {
	var lock *redlocktest.RecordedLock
	ok := restart(s, 2, 4)
	if ok {
		s.timeline.step("client A locks", "%s, once more", s.resource)
		lock, ok = lockAgain(s, a)
	}
	if !s.promise("recover", "the lock is acquired again once a majority is back", ok) {
		return errEnded
	}

	s.timeline.step("client A unlocks", "")
	unlocked := s.unlock(lock)
	var left []string
	clean := s.waitFor("the keys to be deleted", s.ttl+3*time.Second, func() bool {
		left = nil
		for i := range s.nodes.Len() {
			if len(s.keysOn(i, s.keyspace)) > 0 {
				left = append(left, fmt.Sprintf("node %d", i+1))
			}
		}
		return len(left) == 0
	})
	s.showPending()
	if clean {
		s.timeline.event(time.Now(), green, "clean", "no node has the lock's key")
	} else {
		s.timeline.event(time.Now(), red, "left behind", "%s", strings.Join(left, ", "))
	}
	s.promise("clean", "the lock's key is left on no node", unlocked && clean)
	return nil
}

// showAttempt prints the result of waitForLock, and returns whether the lock was acquired.
func showAttempt(s *scenarioRun, began time.Time, lock *redlocktest.RecordedLock, err error) bool {
	if err != nil {
		s.timeline.event(time.Now(), red, "not acquired", "%s", s.explain(err))
		return false
	}
	s.timeline.event(time.Now(), green, "acquired", "%s", acquiredText(began, lock))
	return true
}

// lockAgain takes the lock for c, and prints the result after the events that came meanwhile.
func lockAgain(s *scenarioRun, c *client) (*redlocktest.RecordedLock, bool) {
	began := time.Now()
	lock, err := s.waitForLock(c, "the lock", tourPatience(s))
	s.showPending()
	return lock, showAttempt(s, began, lock, err)
}

// isRefused lets c try once, and returns whether that fails with the error want.
func isRefused(s *scenarioRun, c *client, want error) bool {
	lock, err := c.record.TryLock(s.ctx, c.pool, s.resource)
	if err == nil {
		s.timeline.event(time.Now(), red, "acquired", "both clients hold it")
		_ = lock.Unlock(s.ctx)
		return false
	}
	s.timeline.event(time.Now(), plain, "refused", "%s", s.explain(err))
	return errors.Is(err, want)
}

// waitForEvent shows events up to c's next one of that name. It returns false if none comes in
// time.
func waitForEvent(s *scenarioRun, c *client, what, name string) bool {
	from := len(c.events)
	return s.waitFor(what, tourPatience(s), func() bool { return c.hasEventSince(from, hasName(name)) })
}

func hasName(name string) func(redlock.Event) bool {
	return func(ev redlock.Event) bool { return ev.Name == name }
}

// freezeNode makes a node hang for all clients, until thaw is called. The tour has faults only on
// embedded nodes.
func freezeNode(s *scenarioRun, i int) (thaw func()) {
	node := s.nodes.(*embeddedNodes).nodes.Node(i)
	s.record(redlocktest.Fault, frozen.name, i, nil)
	node.Freeze()
	return func() {
		node.Thaw()
		s.record(redlocktest.Healed, frozen.name, i, nil)
	}
}

// restart starts stopped nodes, and returns whether that worked. It prints only a failure.
func restart(s *scenarioRun, nodes ...int) bool {
	for _, i := range nodes {
		if err := s.startNode(i); err != nil {
			s.timeline.event(time.Now(), red, "no restart", "node %d: %v", i+1, err)
			return false
		}
	}
	return true
}
