package redlocktest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// honest checks all losses, in the order of the locks' acquisition.
func (c *analysis) honest() *Violation {
	causes := newCauses(c)
	var first *Violation
	count := 0
	for _, s := range c.spans {
		v := c.checkReported(s, causes)
		if v == nil {
			v = c.checkValidity(s, causes)
		}
		if v == nil && s.loss.Kind != "" {
			if v = c.checkLateness(s); v == nil {
				v = c.checkCause(s, causes)
			}
		}
		if v == nil {
			continue
		}
		if count++; first == nil {
			first = v
		}
	}
	if first != nil {
		first.More = count - 1
	}
	return first
}

// checkLateness returns a violation if a loss was reported too long after the deadline.
func (c *analysis) checkLateness(s *span) *Violation {
	over := s.lateness() - s.delay
	if over <= c.slack {
		return nil
	}
	text := fmt.Sprintf("%s was told %v after the deadline that it lost %s", s.acquired.Client, s.loss.At-s.lossDue(), quoted(s.acquired.Resources))
	if excused := s.frozen + s.delay; excused > 0 {
		text += fmt.Sprintf("; pauses and late timers explain %v of that", excused)
	}
	return &Violation{Rule: ruleHonest, Text: text, Records: s.lossRecords()}
}

// lossRecords returns the acquire, the record with the last deadline, and the loss.
func (s *span) lossRecords() []Record {
	all := []Record{s.acquired}
	if s.lastDeadline.Kind != Acquired && s.lastDeadline.Deadline > s.loss.Deadline {
		all = append(all, s.lastDeadline)
	}
	return append(all, s.loss)
}

// checkReported returns a violation if a client was still there after its deadline and got no
// report of the loss. It was there until it called Unlock, or else until the last record of its
// process.
func (c *analysis) checkReported(s *span, causes *causes) *Violation {
	if s.loss.Kind != "" || s.lastDeadline.Kind == "" {
		return nil
	}
	last := s.lastSeen
	if s.ending.Kind == Releasing {
		last = s.ending
	}
	due := s.lossDue()
	if last.At-due <= c.slack {
		return nil
	}
	frozen, delay := pausedWithin(causes.pauses[s.acquired.Client], due, last.At)
	if last.At-due-frozen-delay <= c.slack {
		return nil
	}
	records := []Record{s.acquired}
	if s.lastDeadline.Kind != Acquired {
		records = append(records, s.lastDeadline)
	}
	return &Violation{Rule: ruleHonest, Records: append(records, last),
		Text: fmt.Sprintf("%s was never told that it lost %s, and was still there %v after the deadline",
			s.acquired.Client, quoted(s.acquired.Resources), last.At-due)}
}

// checkValidity returns a violation if a lock said that it was valid after its deadline.
func (c *analysis) checkValidity(s *span, causes *causes) *Violation {
	r, deadline := s.validTooLate, s.validTooLate.Deadline
	records := []Record{s.acquired}
	if r.Kind == "" {
		r, deadline = s.validUnconfirmed, s.latestDeadline()
		frozen, delay := pausedWithin(causes.pauses[s.acquired.Client], deadline, r.At)
		if r.Kind == "" || r.At-deadline-frozen-delay <= c.slack {
			return nil
		}
		if s.lastDeadline.Kind != Acquired {
			records = append(records, s.lastDeadline)
		}
	}
	return &Violation{Rule: ruleHonest, Records: append(records, r), Text: fmt.Sprintf("the lock of %s on %s said that it was valid %v after the deadline",
		s.acquired.Client, quoted(s.acquired.Resources), r.At-deadline)}
}

// endedAsAgreed returns whether the lease or the longest hold ended, and not before the deadline.
func (s *span) endedAsAgreed() bool {
	return (strings.HasPrefix(s.loss.Text, LeaseEnded) || strings.HasPrefix(s.loss.Text, MaxHoldReached)) && s.loss.At >= s.lossDue()-clockError
}

// checkCause returns a violation if a loss had no cause.
func (c *analysis) checkCause(s *span, causes *causes) *Violation {
	if s.endedAsAgreed() {
		return nil
	}
	window := c.window
	if window == 0 {
		window = s.validity * 5 / 2
	}
	to := s.loss.At
	from := min(to, s.lossDue()) - window
	if causes.explains(s.acquired.Client, from, to) || causes.wasPaused(s.acquired.Client, from, to, s.validity/4) {
		return nil
	}
	text := fmt.Sprintf("%s lost %s without a cause: there was no fault in the last %v", s.acquired.Client, quoted(s.acquired.Resources), window)
	return &Violation{Rule: ruleHonest, Text: text, Records: s.lossRecords()}
}

// causes are the faults and pauses of a run.
type causes struct {
	faults    []faultPeriod       // in the order in which they began
	latestEnd []time.Duration     // for each fault: the latest end of all up to it
	pauses    map[string][]Record // Frozen and Delayed, by client
}

// faultPeriod is a fault and its end.
type faultPeriod struct {
	Record
	until time.Duration
}

func newCauses(c *analysis) *causes {
	type name struct{ client, node, text string }
	ca := &causes{pauses: pausesByClient(c.records)}
	open := map[name][]int{}
	for _, r := range c.records {
		key := name{r.Client, r.Node, r.Text}
		switch r.Kind {
		case Fault:
			open[key] = append(open[key], len(ca.faults))
			ca.faults = append(ca.faults, faultPeriod{r, never})
		case Healed:
			for _, i := range open[key] {
				ca.faults[i].until = r.At
			}
			delete(open, key)
		}
	}
	var latest time.Duration
	for _, f := range ca.faults {
		latest = max(latest, f.until)
		ca.latestEnd = append(ca.latestEnd, latest)
	}
	return ca
}

// explains returns whether the faults between from and to can have cost the client a lock.
func (ca *causes) explains(client string, from, to time.Duration) bool {
	begun, _ := slices.BinarySearchFunc(ca.faults, to+1, func(f faultPeriod, at time.Duration) int { return cmp.Compare(f.At, at) })
	for i := begun - 1; i >= 0 && ca.latestEnd[i] >= from; i-- {
		if f := ca.faults[i]; f.until >= from && (f.Client == "" || f.Client == client) {
			return true
		}
	}
	return false
}

// wasPaused returns whether the client's process stood still for long.
func (ca *causes) wasPaused(client string, from, to, long time.Duration) bool {
	for _, r := range overlapping(ca.pauses[client], from, to) {
		if r.Kind == Frozen && r.At-r.Began >= long || r.Kind == Delayed && r.Late >= long {
			return true
		}
	}
	return false
}
