package drill

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// keepsRenewing returns whether the lock is still held after more than a TTL, with renewals on no
// more than n nodes.
func (s *scenarioRun) keepsRenewing(c *client, lock interface{ Valid() bool }, n int) bool {
	from, began := len(c.events), time.Now()
	renewed := func(ev redlock.Event) bool {
		return ev.Name == "renewed" && ev.Granted <= n && ev.Time.Sub(began) > s.ttl
	}
	return s.waitFor("a renewal", s.patience(), func() bool { return !lock.Valid() || c.hasEventSince(from, renewed) }) && lock.Valid()
}

// isEverywhere returns whether all nodes hold the scenario's lock.
func (s *scenarioRun) isEverywhere(lock *redlocktest.RecordedLock) bool {
	if lock.Margin() != fullMargin(s.nodes) {
		return false
	}
	if s.nodes.servers() == s.nodes.Len() {
		return true
	}
	for i := range s.nodes.Len() { // the margin does not tell slots on one master apart
		if has, _ := s.nodes.hasKey(s.ctx, i, s.keyspace.keys().Lock(s.resource)); !has {
			return false
		}
	}
	return true
}

// rejoins returns whether node i gets its vote back for both clients, and the lock.
func (s *scenarioRun) rejoins(i int, a, b *client, lock *redlocktest.RecordedLock) bool {
	return s.waitFor("the node's restart delay", s.patience(), func() bool { return a.hasVote(i) && b.hasVote(i) && s.isEverywhere(lock) })
}

// checkFast takes and releases another lock some times, and checks that half of the rounds take
// less than limit.
func (s *scenarioRun) checkFast(c *client, limit time.Duration, why string) {
	const rounds = 20
	var took []time.Duration
	for range rounds {
		began := time.Now()
		lock, err := c.record.TryLock(s.ctx, c.pool, s.resource+"-other")
		if err != nil {
			s.timeline.event(time.Now(), red, "not acquired", "%s", s.explain(err))
			continue
		}
		_ = lock.Unlock(s.ctx)
		took = append(took, time.Since(began))
		s.waitFor("pending events", 0, func() bool { return false })
	}
	slices.Sort(took)
	ok := len(took) == rounds
	if ok {
		half, worst := took[rounds/2], took[rounds-1]
		s.timeline.event(time.Now(), plain, "another lock", "acquired and released %d times: median %.1f ms, maximum %.1f ms", rounds,
			milliseconds(half), milliseconds(worst))
		ok = half < limit
	}
	s.promise("fast", fmt.Sprintf("%s: half of %d rounds took less than %s", why, rounds, ms(limit)), ok)
}

// checkShutOut stops the contender, and checks that it got no lock while holder still had it. A nil
// holder never loses the lock.
func (s *scenarioRun) checkShutOut(r *contender, holder *client) {
	r.stop()
	at, tries := r.firstSuccess()
	ok := at.IsZero() || holder != nil && holder.hasEventSince(0, func(ev redlock.Event) bool { return ev.Name == "lost" && ev.Time.Before(at) })
	switch {
	case at.IsZero():
		s.timeline.event(time.Now(), plain, "client B", "tried %d times and never got the lock", tries)
	case ok:
		s.timeline.event(at, plain, "client B", "got the lock, after client A had lost it")
	default:
		s.timeline.event(at, red, "client B", "GOT THE LOCK while client A had it")
	}
	s.promise("shut-out", fmt.Sprintf("a second client never gets the lock while it is held (%d tries)", tries), ok)
}

// checkLoss waits for the loss of the lock, and checks that it came in time.
func (s *scenarioRun) checkLoss(lock *redlocktest.RecordedLock) {
	s.step("wait", "for the deadline of client A's lock")
	deadline := lock.ValidUntil()
	lost := s.waitFor("the lock's deadline", s.patience(), func() bool {
		if lock.Valid() {
			deadline = lock.ValidUntil()
		}
		return lock.Err() != nil
	})
	if r, ok := s.lossOf(lock.Token()); lost && ok {
		s.showDeadline(deadline, r.At-r.Deadline)
	}
	s.promise("lost", "a lock that cannot be renewed is lost: its holder is told, and Valid() is false", lost && errors.Is(lock.Err(), redlock.ErrLost) && !lock.Valid())
}

// lossOf waits for the record of the loss.
func (s *scenarioRun) lossOf(token string) (loss redlocktest.Record, found bool) {
	s.waitFor("the record of the loss", time.Second, func() bool {
		for _, r := range s.history.Records() {
			if r.Kind == redlocktest.Lost && r.Hold == token {
				loss, found = r, true
			}
		}
		return found && len(s.events) == 0
	})
	return loss, found
}

// checkBlocked stops the contender, and checks that it got no lock after since, when a majority
// went away. An answer from before may arrive up to a node timeout later.
func (s *scenarioRun) checkBlocked(r *contender, since time.Time) {
	r.stop()
	in := r.succeededAfter(since.Add(s.nodeTimeout.needed(s.ttl)))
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

// checkClean checks that no keys of the locks are left.
func (s *scenarioRun) checkClean() {
	var left []string
	look := func() bool {
		left = nil
		for space := range s.keyspaces {
			for i := range space.Nodes {
				left = append(left, s.keysOn(i, space)...)
			}
		}
		return len(left) == 0
	}
	clean := s.waitFor("the keys to be deleted", s.ttl+3*time.Second, look)
	if clean {
		s.timeline.event(time.Now(), green, "clean", "no node has a key of the locks")
	} else {
		s.timeline.event(time.Now(), red, "left behind", "%s", strings.Join(left, ", "))
		for i := range s.nodes.Len() {
			s.history.Add(redlocktest.Record{Kind: redlocktest.Leftover, Node: s.nodes.Addr(i), Text: strings.Join(left, ", ")})
		}
	}
	s.promise("clean", "no key of the locks is left on a node", clean)
}

// keysOn returns which keys of the locks node i still has.
func (s *scenarioRun) keysOn(i int, space keyspace) (left []string) {
	resource := s.keyspaces[space]
	for _, key := range []string{resource, resource + "-other", resource + "-ready"} {
		switch has, err := s.nodes.hasKey(s.ctx, i, space.keys().Lock(key)); {
		case err != nil:
			left = append(left, fmt.Sprintf("node %d does not answer", i+1))
		case has:
			left = append(left, fmt.Sprintf("%s on node %d", key, i+1))
		}
	}
	return left
}

// checkHistory checks what all clients have recorded.
func (s *scenarioRun) checkHistory(h *redlocktest.History) error {
	var all []error
	check := func(name, text string, err error) {
		all = append(all, err)
		if err != nil {
			s.timeline.event(time.Now(), red, name, "%s", s.names.Replace(err.Error()))
		}
		s.promise(name, text, err == nil)
	}
	check("exclusive", "two clients never had the lock at the same time", h.CheckExclusive())
	check("fences", "each new owner had a higher fencing token", h.CheckFences())
	// A machine that is late with timers is late with reports.
	slack := max(driftAllowance(s.ttl), h.Summary().MaxDelay)
	check("honest", "each loss was reported before another client could have the lock, and had a cause", h.CheckHonest(slack))
	if h.Summary().Wrote > 0 {
		check("store", "the store lost no write", h.CheckStore())
	}
	return errors.Join(all...)
}
