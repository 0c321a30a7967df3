package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Report is what `make sim` prints at the end.
func (s *Stats) Report(took time.Duration, found []Violation) string {
	var b strings.Builder
	line := func(name string, value any) { fmt.Fprintf(&b, "%-36s %12v\n", name, value) }
	line("schedules", s.Schedules)
	for _, c := range slices.Sorted(maps.Keys(s.Classes)) {
		line("  "+string(c), s.Classes[c])
	}
	line("acquisitions", s.Acquired)
	line("  as followers", s.Followers)
	line("calls that failed", s.Failed)
	line("locks lost", s.Lost)
	line("writes that landed late", s.LateWrites)
	line("simulated time", s.Simulated.Round(time.Second))
	line("real time", took.Round(time.Second))
	line("faults", s.allFaults())
	for _, k := range slices.Sorted(maps.Keys(s.Faults)) {
		line("  "+k, s.Faults[k])
	}
	line("violations", len(found))
	var seeds []uint64
	for _, v := range found {
		fmt.Fprintf(&b, "  %v\n", v)
		seeds = append(seeds, v.Seed)
	}
	slices.Sort(seeds)
	for _, seed := range slices.Compact(seeds) {
		fmt.Fprintf(&b, "replay: make sim SEED=%d SCHEDULES=1 TRACE=1\n", seed)
	}
	return b.String()
}

// Result is the sentence of a clean run in the table of `make verify`.
func (s *Stats) Result() string {
	return fmt.Sprintf("No violation in %d schedules, with %d locks (%d lost), %d faults and %.0f simulated hours.",
		s.Schedules, s.Acquired, s.Lost, s.allFaults(), s.Simulated.Hours())
}

func (s *Stats) allFaults() (sum int) {
	for _, n := range s.Faults {
		sum += n
	}
	return sum
}
