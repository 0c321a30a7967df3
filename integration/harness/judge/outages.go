package judge

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// needlessFailures returns the failures that no outage explains. A stall that a round waits out
// explains only those whose ctx has ended in it.
func (e *Evidence) needlessFailures(calls []*call) []*call {
	all := e.outages()
	severe := slices.DeleteFunc(slices.Clone(all), e.isWaitedOut)

	// To catch up after an outage, a pool gets a node timeout and the delay of its process.
	meets := func(o outages, from, to time.Duration) bool {
		earlier := from - e.NodeTimeout
		return o.takeMajority(e.Nodes, earlier, to) || // this test is much cheaper
			o.takeMajority(e.Nodes, earlier-e.Stalled(earlier, from), to)
	}
	return slices.DeleteFunc(e.failures(calls), func(c *call) bool {
		return meets(severe, c.began, c.returned) ||
			c.endedByDeadline() && meets(all, c.returned, c.returned)
	})
}

// outages are the times in which nodes were out of service, through a fault or a busy machine.
// Those without a node are stalls of the clients' process.
type outages []trouble

func (e *Evidence) outages() (all outages) {
	for _, t := range e.troubles() {
		if !t.effect.Has(FailsOver) { // nothing else may cost a wait
			t.to = t.healed
		}
		if t.effect.Has(TakesNode | Pauses) {
			all = append(all, t)
		}
	}
	for _, rec := range e.Records {
		if rec.Kind == redlocktest.NodeEvent && rec.Text == NodeSlow {
			all = append(all, trouble{from: rec.Began, to: rec.At, node: rec.Node, effect: AnswersLate})
		}
	}
	return all
}

// isWaitedOut returns whether an outage is too short to fail a round. A node's stall must leave the
// round a node timeout to catch up, and as much for the delay of its process.
func (e *Evidence) isWaitedOut(t trouble) bool {
	if t.measured {
		return cmp.Or(t.late, t.to-t.from) < e.NodeTimeout
	}
	return t.effect.Has(AnswersLate) && t.to-t.from <= e.NeededTimeout-2*e.NodeTimeout
}

// takeMajority returns whether no majority of so many nodes was in service all the time.
func (o outages) takeMajority(nodes int, from, to time.Duration) bool {
	away := map[string]bool{}
	for _, t := range o {
		if t.from <= to && from <= t.to {
			away[t.node] = true
		}
	}
	return away[""] || nodes-len(away) <= nodes/2
}
