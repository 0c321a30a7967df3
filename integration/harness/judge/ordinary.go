package judge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// The texts with which NodeEvent records begin, if the harness has observed a node.
const (
	NodeSlow  = "slow"    // from Began to At, it did not answer a PING
	NodeWaits = "waits: " // a pool says that it waits for its vote; the reason follows
)

// Ordinary returns the checks for a run whose faults are all harmless: [Complete], and that the
// faults have cost nothing.
func Ordinary() []Check {
	return append(Complete(),
		Check{"held", "no held lock was lost", ofLocks(func(e *Evidence) error { return e.describeAll(lossesOf(e.Records)) })},
		Check{"votes", "no node waited for its vote, except after its failover", ofLocks(func(e *Evidence) error { return e.describeAll(e.needlessWaits()) })},
		Check{"calls", "a call failed only while a majority refused writes, or stalled for longer than the call could wait", OnlyTiming(ofLocks((*Evidence).checkCalls))},
	)
}

// NoWorseThan returns the check that a call has failed only while one of another library has, too.
func NoWorseThan(other *Evidence) Check {
	return Check{"peer", "no call failed that the other library would have completed", OnlyTiming(ofLocks(func(e *Evidence) error {
		var errs []error
		theirs := other.failures(callsOf(other.Records))
		for _, c := range e.failures(callsOf(e.Records)) {
			if !slices.ContainsFunc(theirs, func(o *call) bool { return o.began <= c.returned && c.began <= o.returned }) {
				errs = append(errs, fmt.Errorf("%s, %v", e.lastFault(c.returned), c))
			}
		}
		return errors.Join(errs...)
	}))}
}

// Cost is what the faults of a run have cost its clients.
type Cost struct {
	Calls         int
	Failed        int // calls with any error but a refusal
	Needless      int // those of them that no outage explains
	FalseRefusals int
	Lost          int // held locks
	Waited        int // nodes
}

// Plus returns the sum of two costs.
func (c Cost) Plus(o Cost) Cost {
	return Cost{c.Calls + o.Calls, c.Failed + o.Failed, c.Needless + o.Needless, c.FalseRefusals + o.FalseRefusals, c.Lost + o.Lost, c.Waited + o.Waited}
}

// Cost counts what the checks of [Ordinary] look for.
func (e *Evidence) Cost() Cost {
	calls := callsOf(e.Records)
	return Cost{
		Calls: len(calls), Failed: len(e.failures(calls)), Needless: len(e.needlessFailures(calls)), FalseRefusals: len(e.falseRefusals(calls)),
		Lost: len(lossesOf(e.Records)), Waited: len(e.needlessWaits()),
	}
}

// needlessWaits returns the first report for each node that has waited without a failover, after
// all clients were first served.
func (e *Evidence) needlessWaits() (first []redlocktest.Record) {
	troubles, told := e.troubles(), map[string]bool{}
	for _, rec := range e.Records {
		if rec.Kind != redlocktest.NodeEvent || !strings.HasPrefix(rec.Text, NodeWaits) || rec.At < e.Began || told[rec.Node] {
			continue
		}
		failedOver := func(t trouble) bool {
			// This allows for two waits.
			return t.effect.Has(FailsOver) && t.node == rec.Node && t.from <= rec.At && rec.At <= t.to+e.Recovery
		}
		if !slices.ContainsFunc(troubles, failedOver) {
			first, told[rec.Node] = append(first, rec), true
		}
	}
	return first
}

func (e *Evidence) checkCalls() error {
	var errs []error
	for _, c := range e.needlessFailures(callsOf(e.Records)) {
		errs = append(errs, fmt.Errorf("%s, %v", e.lastFault(c.returned), c))
	}
	return errors.Join(errs...)
}

// failures returns the calls that failed after all clients were first served, and before they were
// told to stop.
func (e *Evidence) failures(calls []*call) []*call {
	return slices.DeleteFunc(slices.Clone(calls), func(c *call) bool { return c.outcome != failed || c.began < e.Began || c.returned > e.Ended })
}

// lastFault says which fault came last before a moment.
func (e *Evidence) lastFault(at time.Duration) string {
	text := "before any fault"
	for _, rec := range e.Records {
		if rec.At > at {
			break
		}
		if rec.Kind == redlocktest.Fault || rec.Kind == redlocktest.Healed {
			text = fmt.Sprintf("%v after %s %q", (at - rec.At).Round(time.Millisecond), rec.Kind, rec.Text)
		}
	}
	return text
}

// describeAll returns an error with a line for each record.
func (e *Evidence) describeAll(records []redlocktest.Record) error {
	var errs []error
	for _, rec := range records {
		errs = append(errs, fmt.Errorf("%s, %s said of %s%v: %s", e.lastFault(rec.At), rec.Client, rec.Node, rec.Resources, rec.Text))
	}
	return errors.Join(errs...)
}
