package failover

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/redlock/redlock/redlocktest"
)

// Result is one failover in numbers.
type Result struct {
	Run      string
	Groups   int
	Kind     string
	Promoted time.Duration // from the fault until a replica was seen promoted
	OldWrote time.Duration // from then until the old master took its last write, also if it was started again; negative: before
	Votes    time.Duration // from the fault until the new master granted locks
	Waited   time.Duration // the longest that anybody waited for a lock that nobody held
	Lost     int           // how often the holder lost its lock
}

// Log prints the events of parallel runs, and sums up their results.
type Log struct {
	began time.Time // set by NewLog, then read-only

	mu      sync.Mutex // guards the fields below
	out     io.Writer
	results []Result
	owners  int // how often a client got a lock that another one still had
	failed  int // runs with a broken promise or another problem
}

// NewLog returns a log whose times count from now.
func NewLog(out io.Writer) *Log { return &Log{began: time.Now(), out: out} }

func (l *Log) say(run, format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(l.out, "%7.1fs  %-10s  %s\n", time.Since(l.began).Seconds(), run, fmt.Sprintf(format, args...))
}

// add adds the results of a finished run.
func (l *Log) add(results []Result, owners int, failed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results = append(l.results, results...)
	l.owners += owners
	if failed {
		l.failed++
	}
}

// Summary prints the worst result of each kind of failover, how often a lock had two owners, and how many runs failed.
func (l *Log) Summary() {
	l.mu.Lock()
	defer l.mu.Unlock()
	table := tabwriter.NewWriter(l.out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\ngroups\tfailover\ttimes\tpromoted after\told master's last write after\tvotes after\tlongest wait\tholder lost its lock")
	for _, groups := range []int{1, 3} {
		for _, kind := range Kinds() {
			worst, n := Result{OldWrote: -time.Hour}, 0
			for _, r := range l.results {
				if r.Groups == groups && r.Kind == kind.Name {
					worst, n = worst.max(r), n+1
				}
			}
			if n > 0 {
				fmt.Fprintf(table, "%d\t%s\t%d\t%s\t%s\t%s\t%s\t%d\n", groups, kind.Name, n, seconds(worst.Promoted),
					seconds(max(0, worst.OldWrote)), seconds(worst.Votes), seconds(worst.Waited), worst.Lost)
			}
		}
	}
	_ = table.Flush()
	fmt.Fprintf(l.out, "\n%d failovers; a lock had two owners %d times; runs that failed: %d\n", len(l.results), l.owners, l.failed)
}

// max returns the worse of both results in each number. It adds up the losses.
func (r Result) max(other Result) Result {
	return Result{Promoted: max(r.Promoted, other.Promoted), OldWrote: max(r.OldWrote, other.OldWrote),
		Votes: max(r.Votes, other.Votes), Waited: max(r.Waited, other.Waited), Lost: r.Lost + other.Lost}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// result measures a failover. It notes a problem if something took too long, or if a lock was lost that should have
// been kept.
func (d *drill) result(lost int) Result {
	r := Result{Run: d.Name, Groups: d.Groups, Kind: d.kind.Name, Promoted: d.promoted.Sub(d.struck),
		OldWrote: d.lastWrite().Sub(d.promoted), Votes: d.voted.Sub(d.struck), Lost: lost}
	for _, t := range slices.Concat(d.early.since(d.struck), d.late.since(d.struck)) {
		r.Waited = max(r.Waited, t.got.Sub(t.began))
	}

	if d.g.Master() == d.old || d.overslept {
		r.OldWrote = 0 // it is the new one, too; or its writes are no votes
	}
	if r.OldWrote > d.Failover { // however many groups there are: it votes twice
		d.slow("%s: the old master took writes for %v after the promotion; these settings need a longer WithFailover", r.Kind, r.OldWrote)
	}
	if d.Groups > 1 {
		return r
	}
	// Clients look for the new master once the old one refuses them, and find it once the group's endpoint leads there.
	found := max(d.found.Sub(d.struck), r.Promoted+r.OldWrote)
	if limit := found + d.recovery(); r.Votes > limit {
		d.slow("%s: the new master granted its first lock after %v; at most %v were promised", r.Kind, r.Votes, limit)
	}
	found = max(found, d.found.Sub(d.struck)+d.Late) // by the holder
	if lost > 0 && 2*d.TTL > 3*(d.Failover+found) {
		d.slow("%s: the holder lost its lock, although its TTL is more than 1.5 x (%v + %v)", r.Kind, d.Failover, found)
	}
	return r
}

// busy is how late a loss may be reported here: dozens of servers share the machine.
const busy = 250 * time.Millisecond

// judge checks the promises to all clients during the whole run, and returns how often a lock had two owners.
func (s *scene) judge(results []Result) (owners int) {
	s.shareDelays()
	err := s.history.Check(redlocktest.WithNodes(s.Groups), redlocktest.WithCauseWindow(s.TTL+s.recovery()),
		redlocktest.WithFinal(kept, s.store.Value(kept)), redlocktest.WithSlack(busy))
	var broken *redlocktest.Violation
	if errors.As(err, &broken) && broken.Rule == redlocktest.RuleExclusive {
		owners = broken.More + 1
		s.log.say(s.Name, "TWO OWNERS, %d times; one %s", owners, s.sinceFault(broken))
	}
	if err != nil {
		s.problem("%v", err)
	}
	if s.Groups == 1 {
		return owners
	}
	limit := time.Second + s.history.Summary().LongestFreeze
	for _, r := range results {
		if r.Waited > limit {
			s.slow("%s: somebody waited %v for a free lock", r.Kind, r.Waited)
		}
	}
	return owners
}

// sinceFault describes how long after a fault the second owner came, and after which fault.
func (s *scene) sinceFault(v *redlocktest.Violation) string {
	second := v.Records[len(v.Records)-1].At
	for _, r := range v.Records {
		if r.Kind == redlocktest.Acquired {
			second = r.At
		}
	}
	var fault redlocktest.Record
	for _, r := range s.history.Records() {
		if r.Kind == redlocktest.Fault && r.At < second {
			fault = r
		}
	}
	return fmt.Sprintf("%s after %q", seconds(second-fault.At), fault.Text)
}

// machine is the client name for delays of this process. All clients share them.
const machine = "machine"

// shareDelays records for each client how late the timers of this process were.
func (s *scene) shareDelays() {
	records := s.history.Records()
	clients := map[string]bool{}
	for _, r := range records {
		clients[r.Client] = true
	}
	delete(clients, "") // faults
	delete(clients, machine)
	for _, r := range records {
		if r.Client != machine {
			continue
		}
		for name := range clients {
			r.Client = name
			s.history.Add(r)
		}
	}
}
