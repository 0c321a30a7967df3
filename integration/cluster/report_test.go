package cluster

import (
	"fmt"
	"io"
	"sync"
	"text/tabwriter"
	"time"
)

// result is what faults have cost the clients of a keyspace.
type result struct {
	faults int
	kept   int           // held locks
	pause  time.Duration // the longest wait for a free lock
	first  time.Duration // the same in a new process
}

// report sums up the results of all clusters.
type report struct {
	mu     sync.Mutex // guards the field below
	totals map[int]*total
}

// total is the results for one number of votes.
type total struct {
	byKind     map[string]result
	locks      int
	violations int // histories with two owners, a falling fence or a lost update
}

func newReport(votes []int) *report {
	r := &report{totals: map[int]*total{}}
	for _, v := range votes {
		r.totals[v] = &total{byKind: map[string]result{}}
	}
	return r
}

func (r *report) add(votes int, kind string, next result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sum := r.totals[votes].byKind[kind]
	r.totals[votes].byKind[kind] = result{sum.faults + next.faults, sum.kept + next.kept, max(sum.pause, next.pause), max(sum.first, next.first)}
}

func (r *report) addLocks(votes, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals[votes].locks += n
}

func (r *report) addViolation(votes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.totals[votes].violations++
}

func (r *report) print(w io.Writer, votes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	total, faults := r.totals[votes], 0
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\nvotes=%d\tfaults\tlongest pause\tin a new process\theld locks kept\n", votes)
	for _, kind := range kinds {
		if sum := total.byKind[kind.name]; sum.faults > 0 {
			faults += sum.faults
			fmt.Fprintf(table, "%s\t%d\t%.1f s\t%.1f s\t%d of %d\n", kind.name, sum.faults, sum.pause.Seconds(), sum.first.Seconds(),
				sum.kept, sum.faults*heldLocks)
		}
	}
	_ = table.Flush()
	fmt.Fprintf(w, "%d faults, %d locks; histories with two owners, a falling fence or a lost update: %d\n", faults, total.locks, total.violations)
}
