package voters

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
)

// What callers and operators are told while nodes have no vote.

// Why returns why node i has no vote now; nil if no reason is known.
func (vs *Voters) Why(i int) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	n, now := &vs.nodes[i], vs.Clock.Mono()
	switch left := Readable(n.until.Sub(now)); {
	case n.clockFault != nil && now < n.excluded:
		return reason.Format("%v; no vote for another %v", n.clockFault, Readable(n.excluded.Sub(now)))
	case n.state == unfit, n.state == waiting && n.why != nil:
		return n.why
	case n.state != waiting:
		return nil
	case n.until <= now && n.wanted != nil && len(vs.nodes) > 1:
		return reason.Text("it waits for the others' fence counters: no vote until a majority of the nodes is in reach")
	case n.until <= now:
		return reason.Text("it is about to vote, but the requests for that have not been answered yet")
	case n.isNew:
		return reason.Wait{Cause: "it is new, or lost its data", Left: left}
	case vs.Slot(i).InCluster():
		return reason.Wait{Cause: "its slot has moved, or it restarted, failed over or had its clock set", Left: left,
			Advice: "Change one vote's master at a time, and run redlock ready in between"}
	default:
		return reason.Wait{Cause: "it restarted, failed over or had its clock set", Left: left}
	}
}

// Doubt returns the reason for a node whose server says that it has no vote, before anybody knows why.
func (vs *Voters) Doubt() error {
	return reason.Wait{Cause: "it restarted, failed over or lost its data", Left: Readable(vs.watch), Unseen: true,
		Advice: "A test that flushes its Redis has to call redlocktest.Init again"}
}

// Outlook says when enough nodes will vote. It is zero if they do, or if it takes more than time.
type Outlook struct {
	In    time.Duration
	Text  string // may be empty
	IsNew bool   // the whole keyspace is, and Text says all that there is to say about the nodes that wait
}

// Outlook returns when the next lock can be taken. refusals are the nodes' latest reasons, by node, and may be nil: a request can meet a
// fault before an inspection does.
func (vs *Voters) Outlook(refusals []error) Outlook {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	var ends []clock.Mono
	now, lacking, waits, fresh := vs.Clock.Mono(), vs.Need, 0, 0
	for i := range vs.nodes {
		var refusal error
		if refusals != nil {
			refusal = refusals[i]
		}
		wait, _ := refusal.(reason.Wait)
		switch n := &vs.nodes[i]; {
		case n.state == waiting && !isOpenEnded(n.why):
			if ends, waits = append(ends, max(n.until, n.excluded)), waits+1; n.isNew {
				fresh++
			}
		case n.state == waiting, n.state == unfit:
		case wait.Unseen:
			ends = append(ends, now.Add(vs.watch))
		case n.state == voting && now < n.excluded:
			ends = append(ends, n.excluded)
		case n.state == voting && refusal == nil:
			lacking--
		}
	}
	slices.Sort(ends)
	if lacking <= 0 || len(ends) < lacking || ends[lacking-1] <= now {
		return Outlook{}
	}
	o := Outlook{In: Readable(ends[lacking-1].Sub(now))}
	switch {
	case waits < lacking:
	case fresh == len(ends) && lacking == vs.Need:
		o.IsNew = true
		o.Text = "new keyspace: first lock in " + o.In.String() + "; if the servers never had a lock, redlock init ends the wait, or in a test redlocktest.Init"
	case waits == len(vs.nodes):
		o.Text = "all nodes restarted or failed over: first lock in " + o.In.String()
	default:
		o.Text = fmt.Sprintf("%d of %d nodes restarted, failed over or lost their data: next lock in %v", waits, len(vs.nodes), o.In)
	}
	return o
}

// announce tells the operator if the pool begins with a wait.
func (vs *Voters) announce() {
	o := vs.Outlook(nil)
	if o.Text == "" {
		return
	}
	vs.Pool.Report(Event{Kind: Advice, Why: reason.Text(o.Text)})
	vs.mu.Lock()
	defer vs.mu.Unlock()
	for i := range vs.nodes {
		vs.nodes[i].announced = o.IsNew
	}
}

// kindOfLoss returns how to report that node i has no vote.
func (vs *Voters) kindOfLoss(i int) Kind {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	if n := &vs.nodes[i]; n.announced && n.state == waiting && n.isNew && n.why == nil {
		return VoteAwaited
	}
	return VoteLost
}

// Readable returns a remaining time as messages show it, rounded up.
func Readable(d time.Duration) time.Duration {
	const step = 10 * time.Millisecond
	return max(step, (d + step - 1).Truncate(step))
}
