package judge

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/report"
	"github.com/redlock/redlock/redlocktest"
)

// line is one number of the summary with its name.
type line struct{ Name, Value string }

// lines returns the numbers that matter. The page and the terminal show the same ones.
func (s *Summary) lines() []line {
	ms := func(d time.Duration) string { return d.Round(10 * time.Microsecond).String() }
	return []line{
		{"locks handed out", fmt.Sprintf("%d (%.1f per second), %d of them of several resources", s.Acquired, s.PerSecond, s.Multi)},
		{"calls that got none", fmt.Sprint(s.Failed)},
		{"faults", fmt.Sprintf("%d of %d kinds, %d of them took a majority away; recorded once for each node, link or client that was hit", s.Faults, len(s.Kinds), s.Costly)},
		{"failovers", fmt.Sprintf("%d, in %d of them the promoted replica lacked the last writes", s.Failovers, s.Lossy)},
		{"faults that were not done", fmt.Sprintf("%d could not be brought about, %d did not fit any more", len(s.NotDone), len(s.LeftOut))},
		{"requests sent again", fmt.Sprint(s.Repeated)},
		{"overlapping holds", fmt.Sprintf("%d, together %v", s.Overlaps, s.OverlapTime.Round(time.Millisecond))},
		{"writes", fmt.Sprintf("%d taken, %d refused for their fence, %d unknown", s.Writes, s.Refused, s.UnknownEnd)},
		{"updates lost in the store", fmt.Sprint(s.LostUpdates)},
		{"losses", fmt.Sprintf("%d and %d that only Unlock reported (%d only by a process that stood still), and %d ends that were agreed upon",
			s.Losses, s.AtUnlock, s.ByStalls, s.Agreed)},
		{"losses told", fmt.Sprintf("%d before the deadline, %d at it or a moment later", s.ToldEarly, s.ToldLate)},
		{"latest after the deadline", fmt.Sprintf("%v by a process that ran (median %v, 99 %% within %v), %v by one that stood still meanwhile",
			ms(s.MaxLate), ms(s.MedianLate), ms(s.P99Late), ms(s.MaxLateAny))},
		{"delay of timers", fmt.Sprintf("median %v, 99 %% within %v, worst %v (the worst of each second)", ms(s.MedianDelay), ms(s.P99Delay), ms(s.MaxDelay))},
		{"no client got a free lock", fmt.Sprintf("for %v in all, at most %v at once, of %v", s.Away.Round(time.Millisecond), s.LongestAway.Round(time.Millisecond), s.Span.Round(time.Second))},
		{"client processes", fmt.Sprint(s.Processes)},
		{"keys left behind", fmt.Sprint(s.Left)},
	}
}

func (s *Summary) kinds() (all []line) {
	for k, n := range s.Kinds {
		all = append(all, line{k, fmt.Sprint(n)})
	}
	slices.SortFunc(all, func(a, b line) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// Result returns the verdict and the main figures, as part of a sentence.
func (s *Summary) Result() string {
	verdict := "no violation"
	if !s.Kept {
		verdict = "A VIOLATION"
	}
	result := fmt.Sprintf("%s in %d locks (%d lost)", verdict, s.Acquired, s.Losses)
	if len(s.Kinds) > 1 {
		result += fmt.Sprintf(" and %d faults of %d kinds", s.Faults, len(s.Kinds))
	}
	return result
}

// String returns the figures and the verdicts, for a terminal.
func (s *Summary) String() string {
	out := new(strings.Builder)
	fmt.Fprintf(out, "%s; %s; seed %d\n", s.Topology, s.Workload, s.Seed)
	for _, l := range s.lines() {
		fmt.Fprintf(out, "%-28s %s\n", l.Name, l.Value)
	}
	for _, k := range s.kinds() {
		fmt.Fprintf(out, "    %-24s %s\n", k.Name, k.Value)
	}
	for _, f := range s.NotDone {
		fmt.Fprintf(out, "not done: %s\n", f)
	}
	for _, f := range s.NotMended {
		fmt.Fprintf(out, "not mended: %s\n", f)
	}
	for _, f := range s.LeftOut {
		fmt.Fprintf(out, "left out: %s\n", f)
	}
	for _, c := range s.Checks {
		switch {
		case c.NotLookedAt != "":
			fmt.Fprintf(out, "not looked at  %s: %s: %s\n", c.Name, c.Claim, c.NotLookedAt)
		case c.Broken == "":
			fmt.Fprintf(out, "kept    %s: %s\n", c.Name, c.Claim)
		default:
			fmt.Fprintf(out, "BROKEN  %s: %s\n%s\n", c.Name, c.Claim, shortened(c.Broken))
		}
	}
	return out.String()
}

// shortened cuts a text that is too long for a terminal; summary.json has all of it.
func shortened(text string) string {
	const enough = 6000
	if len(text) > enough {
		return text[:enough] + "\n... (all of it is in summary.json)"
	}
	return text
}

// writePage writes the summary, with a picture of the whole run, as a page without any other files.
func writePage(path string, s *Summary, all *redlocktest.History) error {
	opts := report.Options{
		Title: fmt.Sprintf("Run on %s, seed %d", s.Topology, s.Seed),
		Text:  fmt.Sprintf("%s; TTL %v; %v of faults.", s.Workload, s.TTL, s.Duration.Round(time.Second)),
	}
	for _, l := range append(s.lines(), s.kinds()...) {
		opts.Facts = append(opts.Facts, report.Fact(l))
	}
	for _, c := range s.Checks {
		if c.NotLookedAt != "" {
			opts.Facts = append(opts.Facts, report.Fact{Name: "not looked at: " + c.Name, Value: c.Claim + ": " + c.NotLookedAt})
			continue
		}
		opts.Promises = append(opts.Promises, report.Promise{Text: c.Name + ": " + c.Claim, Kept: c.Broken == ""})
		opts.Err = errors.Join(opts.Err, c.err)
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	return errors.Join(report.Write(file, all, opts), file.Close())
}
