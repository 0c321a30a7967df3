package judge

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Summary is a run in numbers. In JSON durations are nanoseconds.
type Summary struct {
	Kept     bool          `json:"kept"` // no promise was broken
	Seed     uint64        `json:"seed"`
	Topology string        `json:"topology"`
	Workload string        `json:"workload"`
	Duration time.Duration `json:"duration"` // of the faults
	TTL      time.Duration `json:"ttl"`
	Checks   []Verdict     `json:"checks"`

	// Faults counts the steps of the plan that were done; each counts once, however many nodes it
	// affected.
	Faults  int            `json:"faults"`
	Kinds   map[string]int `json:"kinds"`
	Costly  int            `json:"costly"`  // faults that took a majority
	NotDone []string       `json:"notDone"` // faults that could not be caused, and why

	Failovers int   `json:"failovers"` // replicas that were promoted
	Lossy     int64 `json:"lossy"`     // those that lacked the last writes

	NotMended []string `json:"notMended"` // faults that could not be mended, and why
	LeftOut   []string `json:"leftOut"`   // faults for which no time remained
	Repeated  int64    `json:"repeated"`  // requests that were sent again

	Span        time.Duration `json:"span"` // from the first lock to the end
	Acquired    int           `json:"acquired"`
	PerSecond   float64       `json:"perSecond"`
	Multi       int           `json:"multi"` // of several resources
	Failed      int           `json:"failed"`
	Extended    int           `json:"extended"`
	Checked     int           `json:"checked"`
	Released    int           `json:"released"`
	Writes      int           `json:"writes"`
	Refused     int           `json:"refused"` // writes that the store refused for their fence
	UnknownEnd  int           `json:"unknownEnd"`
	Processes   int           `json:"processes"`
	Torn        int           `json:"torn"` // lines cut off by a kill
	Overlaps    int           `json:"overlaps"`
	OverlapTime time.Duration `json:"overlapTime"`
	LostUpdates int           `json:"lostUpdates"`
	Left        int           `json:"left"`

	// Agreed counts the ends that were agreed upon: of leases and of the longest hold.
	Agreed    int `json:"agreed"`
	Losses    int `json:"losses"`    // all others
	ToldEarly int `json:"toldEarly"` // of all: by the deadline
	ToldLate  int `json:"toldLate"`  // after it
	ByStalls  int `json:"byStalls"`  // losses that only a process's stall explains
	AtUnlock  int `json:"atUnlock"`  // further losses, which only Unlock reported
	// MedianLate is the median time after the deadline, by processes that did not stand still at
	// that time.
	MedianLate time.Duration `json:"medianLate"`
	P99Late    time.Duration `json:"p99Late"` // 99 % were no later
	// MaxLate is the worst, by a process that did not stand still at that time.
	MaxLate    time.Duration `json:"maxLate"`
	MaxLateAny time.Duration `json:"maxLateAny"` // the worst, whatever stood still
	// MaxDelay is the longest delay of a process's timers, frozen and starved ones included.
	MaxDelay    time.Duration `json:"maxDelay"`
	MedianDelay time.Duration `json:"medianDelay"` // of the worst of each second
	P99Delay    time.Duration `json:"p99Delay"`

	// Away is the sum of the gaps of more than a second in which no client got its probe.
	Away        time.Duration `json:"away"`
	LongestAway time.Duration `json:"longestAway"` // the longest of them
}

// held is one hold, reconstructed from the records.
type held struct {
	client, hold string
	resources    []string
	// until is when the hold first ended in any way, but no earlier than it was last seen valid.
	from, until time.Duration
	ended       bool // given back, told lost, or its process gone

	reads bool
	// last is the last moment at which the holder is known to have lived without having given the
	// lock back.
	last time.Duration
}

// ProbePrefix begins the names of resources for which nobody contends. The gaps between their locks
// measure availability.
const ProbePrefix = "probe-"

func (e *Evidence) measure() {
	e.sum = Summary{
		Seed: e.Seed, Topology: e.Topology, Workload: e.Workload, Duration: e.Ended - e.Began, TTL: e.TTL, Kinds: map[string]int{},
		NotDone: e.NotDone, NotMended: e.NotMended, LeftOut: e.LeftOut, Repeated: e.Repeated, Lossy: e.Lossy,
	}
	s, records := &e.sum, e.Records
	s.faults(records, e.Effects)
	s.count(records, e.History.Summary())
	s.rate(records, e.Ended)
	s.delays(records)
	s.lateness(records)
	s.availability(records, e.Ended)
	s.overlaps(holdsOf(records))
}

// faults counts each step once, however many nodes it affected, and the failovers of all nodes.
func (s *Summary) faults(records []redlocktest.Record, effects map[string]Effect) {
	steps := map[int64]bool{}
	for _, rec := range records {
		if rec.Kind == redlocktest.Fault && effects[rec.Text].Has(FailsOver) {
			s.Failovers++
		}
		if rec.Kind != redlocktest.Fault || steps[rec.Value] {
			continue
		}
		steps[rec.Value] = true
		s.Faults++
		s.Kinds[rec.Text]++
		if effects[rec.Text].Has(TakesMajority) {
			s.Costly++
		}
	}
}

func (s *Summary) count(records []redlocktest.Record, all redlocktest.Summary) {
	s.Acquired, s.Failed, s.Extended, s.Checked, s.Released = all.Acquired, all.Failed, all.Extended, all.Checked, all.Released+all.Unconfirmed
	s.Writes, s.Refused, s.UnknownEnd, s.Processes, s.Left, s.Torn = all.Wrote, all.Refused, all.Unknown, all.Ended, all.Leftovers, all.Torn
	type write struct {
		resource string
		value    int64
	}
	seen := map[write]bool{}
	for _, rec := range records {
		if rec.Kind == redlocktest.Acquired && len(rec.Resources) > 1 {
			s.Multi++
		}
		if rec.Kind == redlocktest.Wrote {
			seen[write{rec.Resources[0], rec.Value}] = true
		}
	}
	s.LostUpdates = s.Writes - len(seen) // each write adds one, so no value may appear twice
}

// delays computes how late the processes' timers were, from the largest delay of each second.
func (s *Summary) delays(records []redlocktest.Record) {
	var all []time.Duration
	for _, rec := range records {
		if rec.Kind == redlocktest.Delayed {
			all = append(all, rec.Late)
		}
	}
	if len(all) == 0 {
		return
	}
	slices.Sort(all)
	s.MaxDelay, s.MedianDelay, s.P99Delay = all[len(all)-1], all[len(all)/2], all[len(all)*99/100]
}

// lateness computes how long after its deadline each loss was reported.
func (s *Summary) lateness(records []redlocktest.Record) {
	still := map[string][]redlocktest.Record{} // by client, in order
	for _, rec := range records {
		if rec.Kind == redlocktest.Frozen {
			still[rec.Client] = append(still[rec.Client], rec)
		}
	}
	var ran []time.Duration // by processes that ran
	for _, rec := range records {
		if rec.Kind != redlocktest.Lost {
			continue
		}
		if agreed(rec) {
			s.Agreed++
		} else {
			s.Losses++
		}
		late := rec.At - rec.Deadline
		if late <= 0 {
			s.ToldEarly++
			ran = append(ran, 0)
			continue
		}
		s.ToldLate++
		s.MaxLateAny = max(s.MaxLateAny, late)
		// A process notices that it stood still a moment after it wakes up, perhaps after the loss
		// is reported.
		i, _ := slices.BinarySearchFunc(still[rec.Client], rec.Deadline, func(f redlocktest.Record, at time.Duration) int { return cmp.Compare(f.At, at) })
		if fs := still[rec.Client][i:]; len(fs) == 0 || fs[0].Began > rec.At {
			ran = append(ran, late)
		}
	}
	if len(ran) > 0 {
		slices.Sort(ran)
		s.MedianLate, s.P99Late, s.MaxLate = ran[len(ran)/2], ran[len(ran)*99/100], ran[len(ran)-1]
	}
}

func (s *Summary) rate(records []redlocktest.Record, end time.Duration) {
	i := slices.IndexFunc(records, func(rec redlocktest.Record) bool { return rec.Kind == redlocktest.Acquired })
	if i >= 0 && records[i].At < end {
		s.Span = end - records[i].At
		s.PerSecond = float64(s.Acquired) / s.Span.Seconds()
	}
}

// availability computes the times without any free lock, from the probes.
func (s *Summary) availability(records []redlocktest.Record, end time.Duration) {
	var first, last time.Duration
	for _, rec := range records {
		if rec.Kind != redlocktest.Acquired || rec.At > end || !strings.HasPrefix(rec.Resources[0], ProbePrefix) {
			continue
		}
		if first == 0 {
			first, last = rec.At, rec.At
		}
		s.gap(rec.At - last)
		last = rec.At
	}
	if first == 0 {
		return
	}
	s.gap(end - last)
}

func (s *Summary) gap(d time.Duration) {
	s.LongestAway = max(s.LongestAway, d)
	if d > time.Second {
		s.Away += d
	}
}

// holdsOf combines records into holds, in the order of their beginning.
func holdsOf(records []redlocktest.Record) (all []*held) {
	type key struct{ client, hold string }
	open := map[key]*held{}
	alive := map[string]time.Duration{} // by client: the time of its last record
	end := func(h *held, at time.Duration) {
		if !h.ended {
			h.ended, h.until = true, min(h.until, at)
		}
	}
	for _, rec := range records {
		h := open[key{rec.Client, rec.Hold}]
		switch rec.Kind {
		case redlocktest.ClientEnded, redlocktest.Fault, redlocktest.Healed, redlocktest.WriteUnknown:
		default:
			alive[rec.Client] = rec.At
		}
		switch rec.Kind {
		case redlocktest.Acquired:
			h = &held{client: rec.Client, hold: rec.Hold, resources: rec.Resources, from: rec.At, until: rec.Deadline, reads: rec.Reads}
			all = append(all, h)
			open[key{rec.Client, rec.Hold}] = h
		case redlocktest.Extended:
			if h != nil && !h.ended {
				h.until = rec.Deadline
			}
		case redlocktest.Checked:
			if h != nil {
				h.until = max(h.until, rec.At)
			}
		case redlocktest.Releasing, redlocktest.Lost:
			if h != nil {
				end(h, rec.At)
				if h.last == 0 {
					h.last = rec.At
				}
			}
		case redlocktest.ClientEnded:
			for k, h := range open {
				if k.client == rec.Client {
					end(h, rec.At)
					delete(open, k)
					if h.last == 0 {
						h.last = alive[rec.Client]
					}
				}
			}
		}
	}
	for _, h := range all {
		if h.last == 0 {
			h.last = alive[h.client]
		}
	}
	return all
}

// overlaps counts the holds that began while another holder still believed in its lock on the same
// resource. It also sums up how long both did.
func (s *Summary) overlaps(holds []*held) {
	// These have, by resource, the hold that lasts longest.
	last, lastWriter := map[string]*held{}, map[string]*held{}
	for _, h := range holds {
		if h.until <= h.from {
			continue // it had expired before the caller got it
		}
		for _, resource := range h.resources {
			before := last[resource]
			if h.reads { // readers together are one owner
				before = lastWriter[resource]
			}
			if before != nil && h.from < before.until {
				s.Overlaps++
				s.OverlapTime += min(h.until, before.until) - h.from
			}
			if l := last[resource]; l == nil || h.until > l.until {
				last[resource] = h
			}
			if l := lastWriter[resource]; !h.reads && (l == nil || h.until > l.until) {
				lastWriter[resource] = h
			}
		}
	}
}
