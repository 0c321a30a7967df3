package voters

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// This file turns the pool's table of nodes into answers for callers and operators. It decides
// nothing. A waiting node is one in its restart delay, and a node is excluded if this pool does
// without its vote because its clock has jumped (clock_judge.go).

// voteExplainer tells whether a node votes, why not, and when it will. It has no state of its own.
type voteExplainer struct {
	cfg      *config
	table    *nodeTable
	clocks   *clockJudge
	counters *counterCopier
}

// votes returns whether node i has its vote, and is not excluded for its clock.
func (e *voteExplainer) votes(i int) bool {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	excluded, _ := e.clocks.exclusionLocked(i)
	// The usual case reads no clock.
	return e.table.nodes[i].state == voting && (excluded == 0 || e.cfg.Clock.Mono() >= excluded)
}

// why returns why node i has no vote now. An exclusion for its clock comes first, then a reason
// that its Voter has published. For a node that is merely waiting, it says what is left to wait
// for. It returns nil for a node that votes, is away, or has not been seen.
func (e *voteExplainer) why(i int) error {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	n, now := &e.table.nodes[i], e.cfg.Clock.Mono()
	excluded, clockFault := e.clocks.exclusionLocked(i)
	switch left := Readable(n.votesAt.Sub(now)); {
	case clockFault != nil && now < excluded:
		return reason.Format("%v; no vote for another %v", clockFault, Readable(excluded.Sub(now)))
	case n.state == waiting && n.notice.prolonged && now < n.votesAt && !isOpenEnded(n.why):
		return reason.Wait{Cause: "our own clock was wrong during its restart delay", Left: left}
	case n.state == unfit, n.state == waiting && n.why != nil:
		return n.why
	case n.state != waiting:
		return nil
	case n.votesAt <= now && e.counters.isCollectingLocked(i) && len(e.table.nodes) > 1:
		return reason.Text("it waits for the others' fence counters: no vote until a majority of the nodes is in reach")
	case n.votesAt <= now: // or a clock is in doubt, see clockJudge.doubtsOurClock
		return reason.Text("it is about to vote, but the requests for that have not been answered yet")
	case n.notice.isNew:
		return reason.Wait{Cause: "it is new, or lost its data", Left: left}
	case e.cfg.Slot(i).InCluster():
		return reason.Wait{Cause: "its slot has moved, or it restarted, failed over or had its clock set", Left: left,
			Advice: "Change one vote's master at a time, and run redlock ready in between"}
	default:
		return reason.Wait{Cause: "it restarted, failed over or had its clock set", Left: left}
	}
}

// QuorumForecast says when enough nodes will vote for a new lock. It is zero if they do, or if it
// takes more than time.
type QuorumForecast struct {
	In time.Duration
	// Text is one explanation for all nodes; empty unless restart delays alone account for the
	// missing votes.
	Text string
	// IsNew says that the waiting nodes had no marker, and none has voted for this pool, so the
	// whole keyspace may be new.
	IsNew bool
}

// afterFlush is the advice for a loss of data, whose most common cause is a test that flushes its
// servers.
const afterFlush = "After a flush in a test, call redlocktest.Init"

// forecastQuorum returns when a quorum will vote: if k votes are missing, at the k-th earliest end
// of a restart delay or an exclusion. refusals has, by node, the reason with which each has just
// failed a request, and may be nil.
func (e *voteExplainer) forecastQuorum(refusals []error) QuorumForecast {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()

	// 1. Count the votes that are lacking, and collect the times at which more will come. waits
	// counts the nodes whose restart delay has a known end, and fresh those of them that had no
	// marker.
	var ends []clock.Mono
	now, lacking, waits, fresh := e.cfg.Clock.Mono(), e.cfg.Need, 0, 0
	for i := range e.table.nodes {
		var refusal error
		if refusals != nil {
			refusal = refusals[i]
		}
		wait, _ := refusal.(reason.Wait)
		excluded, _ := e.clocks.exclusionLocked(i)
		switch n := &e.table.nodes[i]; {
		case n.state == waiting && !isOpenEnded(n.why):
			if ends, waits = append(ends, max(n.votesAt, excluded)), waits+1; n.notice.isNew {
				fresh++
			}
		case n.state == waiting, n.state == unfit: // time alone will not help
		case wait.Unseen: // a request has found its vote gone, and no inspection has followed yet
			ends = append(ends, now.Add(e.cfg.restartDelay))
		case n.state == voting && now < excluded:
			ends = append(ends, excluded)
		case n.state == voting && refusal == nil:
			lacking--
		}
	}
	slices.Sort(ends)
	if lacking <= 0 || len(ends) < lacking || ends[lacking-1] <= now {
		return QuorumForecast{}
	}

	// 2. Sum up the cause. Advise redlock init only if no node has ever voted for us: otherwise
	// locks may be held, and it would be unsafe.
	o := QuorumForecast{In: Readable(ends[lacking-1].Sub(now))}
	switch {
	case waits < lacking:
		// Restart delays that we have seen do not explain it: leave it to the nodes' own reasons.
	case fresh == waits && slices.ContainsFunc(e.table.nodes, func(n nodeEntry) bool { return n.notice.hasVoted }):
		o.Text = fmt.Sprintf("%d of %d nodes lost their data: next lock in %v. %s", fresh, len(e.table.nodes), o.In, afterFlush)
	case fresh == len(ends) && lacking == e.cfg.Need:
		o.IsNew = true
		o.Text = "new nodes, or lost data: first lock in " + o.In.String() + ". Only on a first install, run redlock init (in tests: redlocktest.Init)"
	case waits == len(e.table.nodes):
		o.Text = "all nodes restarted or failed over: first lock in " + o.In.String()
	default:
		o.Text = fmt.Sprintf("%d of %d nodes restarted, failed over or lost their data: next lock in %v", waits, len(e.table.nodes), o.In)
	}
	return o
}

// announce tells the operator if restart delays keep the pool from a quorum. The gate calls it
// before it lets acquires go on. If the keyspace is new, it notes that, so that the nodes' own
// reports need not be warnings.
func (e *voteExplainer) announce() {
	o := e.forecastQuorum(nil)
	if o.Text == "" {
		return
	}
	e.cfg.Pool.Report(Event{Kind: Advice, Why: reason.Text(o.Text)})
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	for i := range e.table.nodes {
		e.table.nodes[i].notice.announced = o.IsNew
	}
}

// kindOfLoss returns how to report that node i has no vote: as VoteAwaited if it only sits out the
// first restart delay of a new keyspace that has been announced, and otherwise as VoteLost.
func (e *voteExplainer) kindOfLoss(i int) EventKind {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	if n := &e.table.nodes[i]; n.notice.announced && n.state == waiting && n.notice.isNew && n.why == nil {
		return VoteAwaited
	}
	return VoteLost
}

// Readable returns a remaining time as messages show it: rounded up to a multiple of 10 ms, and
// never 0.
func Readable(d time.Duration) time.Duration {
	const step = 10 * time.Millisecond
	return max(step, (d + step - 1).Truncate(step))
}
