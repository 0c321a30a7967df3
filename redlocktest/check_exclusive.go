package redlocktest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/internal/permit"
)

// exclusive returns the overlap that needs the shortest piece of the history to show.
func (c *analysis) exclusive() *Violation {
	if v := c.beyondLimit(); v != nil {
		return v
	}
	var worst *Violation
	var shortest time.Duration
	count := 0
	all, names := c.byResource()
	for _, name := range names {
		// These are the spans so far that end last: of all, and of those that do not only read.
		var last, lastWriter *span
		for _, s := range c.inOrder(all[name]) {
			before := last
			if s.acquired.Reads {
				before = lastWriter
			}
			if before != nil && before.end() > s.acquired.At && s.wasValid() {
				count++
				if took := s.acquired.At - before.acquired.At; worst == nil || took < shortest {
					worst, shortest = overlap(name, before, s), took
				}
			}
			if last == nil || s.end() > last.end() {
				last = s
			}
			if !s.acquired.Reads && (lastWriter == nil || s.end() > lastWriter.end()) {
				lastWriter = s
			}
		}
	}
	if worst != nil {
		worst.More = count - 1
	}
	return worst
}

// inOrder puts the shorter of two spans that begin together first, if the history has several
// files. On a clock that ticks, as on Windows, a short lock and the next acquisition can have the
// same time, and separate files do not show which was first.
func (c *analysis) inOrder(spans []*span) []*span {
	if c.merged {
		slices.SortStableFunc(spans, func(a, b *span) int {
			return cmp.Or(cmp.Compare(a.acquired.At, b.acquired.At), cmp.Compare(a.end(), b.end()))
		})
	}
	return spans
}

// beyondLimit returns a violation for the first holder of a permit that its semaphore does not
// have.
func (c *analysis) beyondLimit() *Violation {
	for _, s := range c.spans {
		if r := s.acquired; r.Permit < 0 || r.Permit >= max(1, r.Permits) {
			text := fmt.Sprintf("%s got permit %d of %s, which has only %d", r.Client, r.Permit, quoted(r.Resources), max(1, r.Permits))
			return &Violation{Rule: ruleExclusive, Text: text, Records: []Record{r}}
		}
	}
	return nil
}

// lockName returns a name from byResource as a violation shows it.
func lockName(resource string) string {
	if semaphore, i := permit.Parse(resource); i > 0 {
		return fmt.Sprintf("%q (permit %d)", semaphore, i)
	}
	return fmt.Sprintf("%q", resource)
}

// overlap returns the violation for two locks of one resource at the same time.
func overlap(resource string, a, b *span) *Violation {
	records := a.records()
	zero := a.acquired.At
	text := fmt.Sprintf("two clients had the lock of %s at the same time: %s until %s, %s from %s", lockName(resource),
		a.acquired.Client, relativeTime(zero, a.end()), b.acquired.Client, relativeTime(zero, b.acquired.At))
	return &Violation{Rule: ruleExclusive, Text: text, Records: append(records, b.acquired)}
}

// wasValid returns whether the lock was valid when Lock returned. It was not if the process was
// frozen until after the deadline.
func (s *span) wasValid() bool {
	return s.acquired.Deadline == 0 || s.acquired.Deadline > s.acquired.At || s.lastValid.Kind != ""
}

// records returns the records that show when the span began and ended, and no others.
func (s *span) records() []Record {
	all := []Record{s.acquired}
	add := func(r Record) {
		last := all[len(all)-1]
		if r.Kind != last.Kind || r.Hold != last.Hold || r.At != last.At {
			all = append(all, r)
		}
	}
	end := s.end()
	if s.lastValid.Kind != "" && s.lastValid.At == end {
		add(s.lastValid)
		return all
	}
	if s.acquired.Deadline > 0 && s.acquired.Deadline < end {
		add(s.lastDeadline)
	}
	if s.ending.Kind == "" {
		add(s.lastSeen)
	} else {
		add(s.ending)
	}
	return all
}
