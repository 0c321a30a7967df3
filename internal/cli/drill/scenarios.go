package drill

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/redlocktest"
)

// scenario is a sequence of steps that checks promises.
type scenario struct {
	name, text    string
	needs         []capability
	singleNode    bool            // one node is enough
	substitute    string          // the scenario to play instead where only one node may fail
	substituteFor string          // set by withSubstitutes
	pausesProcess bool            // it pauses a process with SIGSTOP
	restartsMost  bool            // it restarts a majority, together or in turn
	maxStopped    func(n int) int // how many of n nodes it stops at the same time; nil: none
	estimate      estimator
	run           func(s *scenarioRun) error
}

func (sc scenario) failsOver() bool { return slices.Contains(sc.needs, canFailOver) }

// disturbsServers returns whether the scenario's faults reach other clients than the drill's.
func (sc scenario) disturbsServers() bool {
	return sc.failsOver() || slices.Contains(sc.needs, canStop)
}

// estimator returns about how long a scenario takes, without the user's commands. pause is the time
// between two faults of servers.
type estimator func(n int, ttl, pause time.Duration) time.Duration

func one(int) int          { return 1 }
func minorityOf(n int) int { return n - majorityOf(n) }
func majorityOf(n int) int { return n/2 + 1 }
func ttls(k int) estimator {
	return func(_ int, ttl, _ time.Duration) time.Duration { return time.Duration(k)*ttl + 2*time.Second }
}

// scenarios can be selected by name. They are in the order of "all": the harmless ones come first.
// Their texts must be true of any number of nodes, and of servers that keep their data.
var scenarios = []scenario{
	{name: "one-node", text: "one node is stopped while a lock is held, and started again", needs: []capability{canStop}, maxStopped: one,
		estimate: ttls(5), run: withContender(stopNodes(one))},
	{name: "two-nodes", text: "two of five nodes, or the largest minority of more, are stopped while a lock is held", needs: []capability{canStop}, maxStopped: minorityOf,
		substitute: "one-node", estimate: ttls(5), run: withContender(stopNodes(minorityOf))},
	{name: "majority", text: "a majority is stopped: the lock is lost by its deadline, and nobody gets it until the nodes are back",
		needs: []capability{canStop, canOutage}, restartsMost: true, maxStopped: majorityOf, estimate: ttls(5), run: withContender(loseMajority)},
	{name: "restart", text: "a majority is stopped and restarted, and may forget a lock: no other client may get the lock with their votes",
		needs: []capability{canStop, canOutage}, restartsMost: true, maxStopped: majorityOf, estimate: ttls(6), run: withClients(forgetLock)},
	{name: "rolling", text: "all nodes restart, one after the other, while a lock is held", needs: []capability{canStop}, restartsMost: true, maxStopped: one,
		estimate: func(n int, ttl, pause time.Duration) time.Duration {
			return time.Duration(2*n)*ttl + time.Duration(n-1)*pause
		}, run: withContender(rolling)},
	{name: "flush", text: "all nodes lose the drill's data, one after the other", estimate: func(n int, ttl, _ time.Duration) time.Duration { return time.Duration(2*n) * ttl },
		run: withContender(flush)},
	{name: "frozen-node", text: "a node hangs: it accepts connections, but answers nothing", estimate: ttls(4), run: withContender(frozenNode)},
	{name: "frozen-majority", text: "a majority hangs until the lock has expired, and then executes all requests of that time",
		singleNode: true, estimate: ttls(5), run: withContender(frozenMajority)},
	{name: "slow-node", text: "the largest minority of the nodes answers late: locks are as fast as the others", estimate: ttls(3), run: withClients(slowNodes)},
	{name: "partition", text: "the holder is cut off from a majority, the other client is not", singleNode: true,
		estimate: ttls(5), run: withContender(partition)},
	{name: "lost-reply", text: "nodes execute their requests, but the answers get lost", singleNode: true, estimate: ttls(4), run: withClients(lostReply)},
	{name: "paused-holder", text: "the holder's process is paused (SIGSTOP) until its lock has expired, and then writes too late", pausesProcess: true,
		singleNode: true, estimate: ttls(4), run: pausedHolder},
	{name: "clock", text: "the clock of one node jumps an hour ahead, that of another an hour back", needs: []capability{canClock}, estimate: ttls(6), run: withContender(clocks)},
	{name: "failover", text: "a replica that may not know a held lock becomes a node's master",
		needs: []capability{canFailOver}, singleNode: true, estimate: ttls(3), run: failover},
	{name: "contend", text: "five clients compete for two locks while nodes hang, one after the other",
		estimate: ttls(8), run: contend},
}

// contestedScenario begins when client A has the lock on all nodes, and client B tries to get it
// all the time.
type contestedScenario func(s *scenarioRun, a, b *client, lock *redlocktest.RecordedLock, r *contender) error

// withContender sets up a contestedScenario and runs it.
func withContender(play contestedScenario) func(*scenarioRun) error { return withClients(play.begin) }

func (play contestedScenario) begin(s *scenarioRun, a, b *client) error {
	lock, err := s.acquireFully(a)
	if err != nil {
		return err
	}
	r := s.startContender(b)
	defer r.stop()
	return play(s, a, b, lock, r)
}

// withClients makes the two clients of most scenarios, and calls play once all nodes have a vote.
func withClients(play func(s *scenarioRun, a, b *client) error) func(*scenarioRun) error {
	return func(s *scenarioRun) error {
		a, err := s.newClient("client A", false)
		if err != nil {
			return err
		}
		b, err := s.newClient("client B", true)
		if err != nil {
			return err
		}
		if err := s.waitReady(a, b); err != nil {
			return err
		}
		return play(s, a, b)
	}
}

func listScenarios(w io.Writer) error {
	for _, sc := range scenarios {
		fmt.Fprintf(w, "%-16s %s\n", sc.name, sc.text)
	}
	return nil
}

// selectScenarios returns the scenarios with these names, in this order. The name "all" means all
// of them.
func selectScenarios(names []string) (chosen []scenario, all bool, err error) {
	if slices.Contains(names, "all") {
		return scenarios, true, nil
	}
	for _, name := range names {
		i := slices.IndexFunc(scenarios, isNamed(name))
		if i < 0 {
			return nil, false, cli.Usagef("there is no scenario %q: choose all, or some of those that redlock drill --list shows", name)
		}
		chosen = append(chosen, scenarios[i])
	}
	return chosen, false, nil
}

func isNamed(name string) func(scenario) bool {
	return func(sc scenario) bool { return sc.name == name }
}

// needsSubstitute returns whether the scenario's name would claim too much on n nodes.
func (sc scenario) needsSubstitute(n int) bool { return sc.substitute != "" && minorityOf(n) < 2 }

// withSubstitutes puts a substitute before each scenario that needs one on n nodes, unless the
// user has chosen that, too.
func withSubstitutes(chosen []scenario, n int) (all []scenario) {
	for _, sc := range chosen {
		if sc.needsSubstitute(n) && !slices.ContainsFunc(chosen, isNamed(sc.substitute)) {
			other := scenarios[slices.IndexFunc(scenarios, isNamed(sc.substitute))]
			other.substituteFor = sc.name
			all = append(all, other)
		}
		all = append(all, sc)
	}
	return all
}

// skipReason returns why the scenario cannot run on these nodes; "" if it can.
func (sc scenario) skipReason(f nodeSet) string {
	if sc.pausesProcess && !canPause {
		return "this system cannot stop a process and let it go on"
	}
	var reasons []string
	for _, p := range sc.needs {
		if why := f.unsupported(p); why != "" {
			reasons = append(reasons, why)
			break
		}
	}
	switch {
	case f.Len() >= 3 && sc.needsSubstitute(f.Len()):
		return fmt.Sprintf("%d nodes tolerate only one failure, which is the scenario %s", f.Len(), sc.substitute)
	case f.Len() >= 3, f.Len() == 1 && sc.singleNode:
	case f.Len() == 1 && f.Target(0).Slot.InCluster() && reasons == nil:
		return "it needs three nodes at least: a cluster has them with votes=3 in its URL"
	default:
		reasons = slices.Insert(reasons, 0, "it needs three nodes at least")
	}
	return strings.Join(reasons, ", and ")
}
