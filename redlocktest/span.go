package redlocktest

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// span is one lock from its acquisition to its end, as the records show it.
//
//	Began       Acquired     Extended, Checked         end
//	  |------------|=============|==========|==========|
//	   may be held        is valid for its client
//
// It ends at the first of these: the call of Unlock, the last known deadline, the report of its
// loss, the end of its process. If only the deadline is known, the process may have died before. So
// the span then ends with the last record of its client, if that is earlier. If the lock was seen
// valid after all of these, the span ends at that moment.
type span struct {
	acquired Record
	// lastSeen is the last record of its client's run, if the client did not end the lock itself;
	// otherwise Acquired.
	lastSeen     Record
	lastDeadline Record // the last record with a deadline
	// lastValid is Checked or Releasing: the last record that shows the lock valid; Kind is "" if
	// there is none.
	lastValid        Record
	ending           Record // the first Releasing, Lost or ClientEnded; Kind is "" if there is none
	released         Record // Kind is "" if Unlock did not return
	loss             Record // Kind is "" if none was reported
	validTooLate     Record // the first Checked after its own deadline
	validUnconfirmed Record // the last Checked without a deadline that came after latestDeadline

	validity time.Duration // the longest time from a record to its deadline
	frozen   time.Duration // how long the process stood still between the deadline and the loss
	delay    time.Duration // how late its timers were around then, at worst
}

// end returns when the client's lock ended, see span.
func (s *span) end() time.Duration {
	end := never
	if s.lastDeadline.Kind != "" {
		end = s.lastDeadline.Deadline
	}
	if s.ending.Kind != "" {
		end = min(end, s.ending.At)
	} else {
		end = min(end, s.lastSeen.At)
	}
	return max(end, s.lastValid.At)
}

func (s *span) heldFor() time.Duration {
	if s.ending.Kind == "" {
		return 0
	}
	return s.ending.At - s.acquired.At
}

// lossDue returns the latest time at which the loss had to be reported, but not before Lock
// returned. The lock may show a later deadline than was recorded. It counts only up to
// latestDeadline. Otherwise a lock could excuse any delay with it.
func (s *span) lossDue() time.Duration {
	named := s.loss.Deadline
	if s.lastDeadline.Kind != "" {
		named = min(named, s.latestDeadline())
	}
	return max(s.lastDeadline.Deadline, named, s.acquired.At)
}

// lateness returns how long after the deadline the loss was reported, without the time in which the
// process stood still.
func (s *span) lateness() time.Duration {
	if s.loss.Kind == "" {
		return 0
	}
	return max(0, s.loss.At-s.lossDue()-s.frozen)
}

// never is a time that does not come.
const never = time.Duration(math.MaxInt64)

// holdKey identifies a lock. Records made by hand may have no Hold.
type holdKey struct{ client, hold string }

// spansOf makes spans from records, which must be in the order of At. The result is in the order of
// their acquisition.
func spansOf(records []Record) []*span {
	var all []*span
	current := map[holdKey]*span{}
	latest := map[string]Record{}          // by client: the last record of its run
	open := map[string]map[*span]holdKey{} // by client: spans that a ClientEnded would end
	for _, r := range records {
		if r.Kind == ClientEnded {
			for s := range open[r.Client] {
				s.lastSeen = latest[r.Client]
				s.add(r)
			}
			delete(open, r.Client)
			delete(latest, r.Client)
			continue
		}
		if r.ofClient() {
			latest[r.Client] = r
		}
		key := holdKey{r.Client, r.Hold}
		if r.Kind == Acquired {
			s := &span{}
			s.begin(r)
			all = append(all, s)
			current[key] = s
			if open[r.Client] == nil {
				open[r.Client] = map[*span]holdKey{}
			}
			open[r.Client][s] = key
			continue
		}
		s := current[key]
		if s == nil {
			continue
		}
		s.add(r)
		if r.Kind == Releasing || r.Kind == Lost {
			delete(open[r.Client], s)
		}
	}
	for client, spans := range open {
		for s := range spans {
			s.lastSeen = latest[client]
		}
	}
	setPauses(all, pausesByClient(records))
	return all
}

// ofClient returns whether the client itself has recorded r. The records of faults, ends and
// leftovers also name a client, but others have added them.
func (r Record) ofClient() bool {
	return r.Kind != Fault && r.Kind != Healed && r.Kind != ClientEnded && r.Kind != Leftover
}

// begin sets the acquisition of a new span.
func (s *span) begin(acquired Record) {
	s.acquired, s.lastSeen = acquired, acquired
	s.add(acquired)
}

// add adds a record of this lock.
func (s *span) add(r Record) {
	switch r.Kind {
	case Acquired, Extended, Checked:
		if r.Kind == Checked {
			s.lastValid = r
			s.addValidity(r)
		}
		if s.ending.Kind != "" {
			return // another goroutine has recorded it at the same time
		}
		if r.Kind != Checked || r.Deadline > r.At && (r.Deadline-s.lastDeadline.Deadline).Abs() > clockError {
			s.addDeadline(r)
		}
	case Releasing, Lost, ClientEnded:
		if r.Kind == Lost && s.loss.Kind == "" {
			s.loss = r
		}
		if s.ending.Kind != "" {
			return
		}
		s.ending = r
		if r.Kind == Releasing && r.Deadline > 0 {
			s.lastValid = r
			s.addDeadline(r)
		}
	case Released:
		if s.released.Kind == "" {
			s.released = r
		}
	}
}

// addValidity notes a Checked record from after the deadline.
func (s *span) addValidity(r Record) {
	switch {
	case r.Deadline > 0:
		if r.At > r.Deadline+clockError && s.validTooLate.Kind == "" {
			s.validTooLate = r
		}
	case s.lastDeadline.Kind != "" && r.At > s.latestDeadline():
		s.validUnconfirmed = r
	}
}

// clockError is more than the difference between two clocks that a process reads right after each
// other.
const clockError = time.Millisecond

// latestDeadline returns the latest deadline that the lock can have had. One renewal may be missing
// in the records, because a renewal is recorded at the old deadline at the latest. It moves the
// deadline by no more than the longest validity.
func (s *span) latestDeadline() time.Duration { return s.lastDeadline.Deadline + s.validity }

// addDeadline notes a record with a deadline.
func (s *span) addDeadline(r Record) {
	if r.Deadline > 0 {
		s.lastDeadline = r
		s.validity = max(s.validity, r.Deadline-r.At)
	}
}

// setPauses sets how long pauses and late timers may have delayed the report of each loss.
func setPauses(all []*span, still map[string][]Record) {
	for _, s := range all {
		if s.loss.Kind != "" && s.loss.At > s.lossDue() {
			s.frozen, s.delay = pausedWithin(still[s.acquired.Client], s.lossDue(), s.loss.At)
		}
	}
}

// pausesByClient returns the Frozen and Delayed records of each client.
func pausesByClient(records []Record) map[string][]Record {
	by := map[string][]Record{}
	for _, r := range records {
		if r.Kind == Frozen || r.Kind == Delayed {
			by[r.Client] = append(by[r.Client], r)
		}
	}
	return by
}

// pausedWithin returns how long a process stood still between from and to, and how late its timers
// were at worst.
func pausedWithin(still []Record, from, to time.Duration) (frozen, delay time.Duration) {
	for _, r := range overlapping(still, from, to) {
		if r.Kind == Delayed {
			delay = max(delay, r.Late)
		} else {
			frozen += min(r.At, to) - max(r.Began, from)
		}
	}
	return frozen, delay
}

// overlapping returns the Frozen and Delayed records of one client whose time overlaps with from
// and to. records must be in the order of At.
func overlapping(records []Record, from, to time.Duration) []Record {
	first, _ := slices.BinarySearchFunc(records, from, func(r Record, at time.Duration) int { return cmp.Compare(r.At, at) })
	var found []Record
	for _, r := range records[first:] {
		// Records follow each other, with overlaps of less than a minute.
		if r.Began > to+time.Minute {
			break
		}
		if r.Began < to && r.At > from {
			found = append(found, r)
		}
	}
	return found
}
