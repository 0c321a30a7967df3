package drill

import (
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/redlocktest"
)

// scenario is a drill with a name.
type scenario struct {
	name, text    string
	needs         []capability
	singleNode    bool            // one node is enough
	pausesProcess bool            // it pauses a process with SIGSTOP
	maxStopped    func(n int) int // how many of n nodes it stops at the same time; nil: none
	estimate      estimator
	run           func(s *scenarioRun) error
}

// estimator returns about how long a scenario takes, without the user's commands.
type estimator func(n int, ttl, settle time.Duration) time.Duration

func one(int) int          { return 1 }
func minorityOf(n int) int { return n - majorityOf(n) }
func majorityOf(n int) int { return n/2 + 1 }
func ttls(k int) estimator {
	return func(_ int, ttl, _ time.Duration) time.Duration { return time.Duration(k)*ttl + 2*time.Second }
}

// scenarios are in the order of "all": the harmless ones come first.
var scenarios = []scenario{
	{name: "one-node", text: "one node crashes while a lock is held, and comes back empty", needs: []capability{canStop}, maxStopped: one,
		estimate: ttls(5), run: withContender(stopNodes(one))},
	{name: "two-nodes", text: "as many nodes crash as may fail (two of five), and come back empty", needs: []capability{canStop}, maxStopped: minorityOf,
		estimate: ttls(5), run: withContender(stopNodes(minorityOf))},
	{name: "majority", text: "a majority crashes: the lock is lost by its deadline, and nobody gets it until the nodes are back",
		needs: []capability{canStop, canOutage}, maxStopped: majorityOf, estimate: ttls(5), run: withContender(loseMajority)},
	{name: "restart", text: "a node restarts and forgets a lock: no other client may get the lock with its vote",
		needs: []capability{canStop, canOutage}, maxStopped: majorityOf, estimate: ttls(6), run: forgetLock},
	{name: "rolling", text: "all nodes restart, one after the other, while a lock is held", needs: []capability{canStop}, maxStopped: one,
		estimate: func(n int, ttl, settle time.Duration) time.Duration {
			return time.Duration(2*n)*ttl + time.Duration(n-1)*settle
		}, run: withContender(rolling)},
	{name: "flush", text: "all nodes lose the drill's data, one after the other", estimate: func(n int, ttl, _ time.Duration) time.Duration { return time.Duration(2*n) * ttl },
		run: withContender(flush)},
	{name: "frozen-node", text: "a node hangs: it accepts connections, but answers nothing", estimate: ttls(4), run: withContender(frozenNode)},
	{name: "frozen-majority", text: "a majority hangs until the lock has expired, and then executes all requests of that time",
		estimate: ttls(5), run: withContender(frozenMajority)},
	{name: "slow-node", text: "two of five nodes answer late: locks are as fast as the others", estimate: ttls(3), run: slowNodes},
	{name: "partition", text: "the holder is cut off from a majority, the other client is not", estimate: ttls(5), run: withContender(partition)},
	{name: "lost-reply", text: "nodes execute their requests, but the answers get lost", estimate: ttls(4), run: lostReply},
	{name: "paused-holder", text: "the holder's process is paused (SIGSTOP) until its lock has expired, and then writes too late", pausesProcess: true,
		estimate: ttls(4), run: pausedHolder},
	{name: "clock", text: "the clock of one node jumps an hour ahead, that of another an hour back", needs: []capability{canClock}, estimate: ttls(6), run: withContender(clocks)},
	{name: "failover", text: "a replica that does not know a lock becomes the master: of one node in five, then of the only node",
		needs: []capability{canFailOver}, singleNode: true, estimate: ttls(3), run: failover},
	{name: "contend", text: "five clients compete for two locks while nodes hang, one after the other",
		estimate: ttls(8), run: contend},
}

// contestedScenario begins when client A has the lock on all nodes, and client B tries to get it all the time.
type contestedScenario func(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error

// withContender sets up a contestedScenario and runs it.
func withContender(play contestedScenario) func(*scenarioRun) error {
	return func(s *scenarioRun) error {
		a, b, err := s.twoClients()
		if err != nil {
			return err
		}
		lock, err := s.acquireFully(a)
		if err != nil {
			return err
		}
		r := s.startContender(b)
		defer r.stop()
		return play(s, a, b, lock, r)
	}
}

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
		back := s.waitFor(s.patience(), func() bool { return lock.Margin() == s.minority() })
		s.promise("restored", "the nodes that come back get the lock, and it stays held", back && lock.Check())
		s.checkShutOut(r, a)
		s.handOver(a, b, lock)
		return nil
	}
}

// keepsRenewing returns whether the lock is still held after more than a TTL, with renewals on no more than n nodes.
func (s *scenarioRun) keepsRenewing(c *client, lock interface{ Valid() bool }, n int) bool {
	from, began := len(c.events), time.Now()
	renewed := func(ev redlock.Event) bool {
		return ev.Name == "renewed" && ev.Granted <= n && ev.Time.Sub(began) > s.ttl
	}
	return s.waitFor(s.patience(), func() bool { return !lock.Valid() || c.hasEventSince(from, renewed) }) && lock.Valid()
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
		s.waitFor(s.patience(), func() bool { return a.hasEventSince(from, missed) })
		if err := s.start(i); err != nil {
			return err
		}
		if s.waitFor(s.patience(), func() bool { return a.hasVote(i) && b.hasVote(i) && lock.Margin() == s.minority() }) {
			steady++
		}
		if i < n-1 && s.settle > 0 {
			s.timeline.row(time.Now(), dim, "wait", "for "+s.settle.String()+" (--settle), so that "+s.names.Replace(s.nodes.Addr(i))+" has its vote for other locks, too")
			s.showFor(s.settle)
		}
		if s.ctx.Err() != nil {
			return s.ctx.Err()
		}
		if lock.Err() != nil { // the lock is lost, so the rest would show nothing
			break
		}
	}
	s.promise("vote-back", "each node gets its vote and the lock back, after about a TTL", steady == n)
	s.promise("held", "the lock is held all the time, although each node has forgotten it once", lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}

// hasVote returns whether node i has a vote, as far as the client knows.
func (c *client) hasVote(i int) bool {
	n := c.pool.Stats().Nodes[i]
	return n.Down == "" && n.Connected && n.Votes
}

// flush deletes the drill's data on every node, one after the other.
func flush(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error {
	steady := 0
	for i := range s.nodes.Len() {
		from := len(a.events)
		s.step("empty", "node %d: delete the drill's data", i+1)
		s.recordFault("flushed", i, nil)
		if err := s.nodes.deleteKeys(s.ctx, i, s.keyspace.prefix()+s.resource, s.keyspace.prefix()+"redlock:node"); err != nil {
			return err
		}
		s.recordHealed("flushed", i, nil)
		missed := func(ev redlock.Event) bool { return ev.Name == "vote_lost" && ev.Node == s.nodes.Addr(i) }
		ok := s.waitFor(s.patience(), func() bool { return a.hasEventSince(from, missed) })
		ok = s.waitFor(s.patience(), func() bool { return a.hasVote(i) && b.hasVote(i) && lock.Margin() == s.minority() }) && ok
		if ok {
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
		s.recordFault("clock set", i, nil)
		s.nodes.stepClock(i, step)
		s.recordHealed("clock set", i, nil)
		// If a client is too busy to ask the other nodes in time, it blames its own clock, and takes no new locks.
		seen := func(ev redlock.Event) bool {
			return ev.Name == "clock_stepped" && (ev.Node == s.nodes.Addr(i) || ev.Node == "")
		}
		noticed = s.waitFor(s.patience(), func() bool { return a.hasEventSince(from, seen) || b.hasEventSince(fromB, seen) }) && noticed // one of the clients notices it first
		s.waitFor(s.patience(), func() bool { return a.hasVote(i) && b.hasVote(i) && lock.Margin() == s.minority() })
	}
	s.promise("noticed", "each node whose clock jumped has no vote for a TTL", noticed)
	s.promise("held", "the lock is held all the time", lock.Check())
	s.checkShutOut(r, a)
	s.handOver(a, b, lock)
	return nil
}
