package voters

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// explainer tells callers and operators whether a node votes, why not, and when it will. It has no state of its own.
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
	return e.table.nodes[i].state == voting && (excluded == 0 || e.cfg.Clock.Mono() >= excluded)
}

// why returns why node i has no vote now; nil if no reason is known.
func (e *voteExplainer) why(i int) error {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	n, now := &e.table.nodes[i], e.cfg.Clock.Mono()
	excluded, clockFault := e.clocks.exclusionLocked(i)
	switch left := Readable(n.votesAt.Sub(now)); {
	case clockFault != nil && now < excluded:
		return reason.Format("%v; no vote for another %v", clockFault, Readable(excluded.Sub(now)))
	case n.state == unfit, n.state == waiting && n.why != nil:
		return n.why
	case n.state != waiting:
		return nil
	case n.votesAt <= now && e.counters.isCollectingLocked(i) && len(e.table.nodes) > 1:
		return reason.Text("it waits for the others' fence counters: no vote until a majority of the nodes is in reach")
	case n.votesAt <= now:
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

// Outlook says when enough nodes will vote. It is zero if they do, or if it takes more than time.
type QuorumForecast struct {
	In    time.Duration
	Text  string // may be empty
	IsNew bool   // the whole keyspace may be
}

const afterFlush = "After a flush in a test, call redlocktest.Init"

// outlook is Voters.Outlook.
func (e *voteExplainer) forecastQuorum(refusals []error) QuorumForecast {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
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
		case n.state == waiting, n.state == unfit:
		case wait.Unseen:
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
	o := QuorumForecast{In: Readable(ends[lacking-1].Sub(now))}
	switch {
	case waits < lacking:
	case fresh == waits && slices.ContainsFunc(e.table.nodes, func(n nodeEntry) bool { return n.notice.hasVoted }): // locks may be held, so Init would be unsafe
		o.Text = fmt.Sprintf("%d of %d nodes lost their data: next lock in %v. %s", fresh, len(e.table.nodes), o.In, afterFlush)
	case fresh == len(ends) && lacking == e.cfg.Need:
		o.IsNew = true
		o.Text = "new keyspace, or lost data: first lock in " + o.In.String() + ". Only if it never had a lock, run redlock init (in tests: redlocktest.Init)"
	case waits == len(e.table.nodes):
		o.Text = "all nodes restarted or failed over: first lock in " + o.In.String()
	default:
		o.Text = fmt.Sprintf("%d of %d nodes restarted, failed over or lost their data: next lock in %v", waits, len(e.table.nodes), o.In)
	}
	return o
}

// announce tells the operator if the pool begins with a wait.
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

// kindOfLoss returns how to report that node i has no vote.
func (e *voteExplainer) kindOfLoss(i int) EventKind {
	e.table.mu.Lock()
	defer e.table.mu.Unlock()
	if n := &e.table.nodes[i]; n.notice.announced && n.state == waiting && n.notice.isNew && n.why == nil {
		return VoteAwaited
	}
	return VoteLost
}

// Readable returns a remaining time as messages show it, rounded up.
func Readable(d time.Duration) time.Duration {
	const step = 10 * time.Millisecond
	return max(step, (d + step - 1).Truncate(step))
}
