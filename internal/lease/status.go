package lease

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Status is a lease at one moment, for events and errors.
type Status struct {
	Age      time.Duration // since its first request left
	Validity time.Duration // what is left of it; 0 after the deadline
	Holding  int           // voting nodes that have its keys
	Margin   int           // how many of them may forget the keys, unnoticed, before another client could get K grants
}

// Status returns the lease's present state.
func (l *Lease) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.Clock.Now()
	return l.status(now, l.proof.holding(now, l.env.Voters.Votes))
}

func (l *Lease) status(now clock.Instant, holding int) Status {
	return Status{
		Age:      clock.Elapsed(l.proof.began, now),
		Validity: max(0, l.proof.remaining(now)),
		Holding:  holding,
		Margin:   margin(l.proof.holding(now, l.env.Voters.VotesApart), l.env.K, l.env.N),
	}
}

// Gauges returns what a pool's statistics need of each of its leases: its age while it is held and has a handle, and whether a node lacks it.
func (l *Lease) Gauges() (inUseFor time.Duration, degraded bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.env.Clock.Now()
	if l.phase == held && l.users != nil {
		inUseFor = clock.Elapsed(l.proof.began, now)
	}
	return inUseFor, l.expectsAllNodes() && l.proof.holding(now, l.env.Voters.Votes) < l.env.N
}

// margin returns how many of the g nodes that hold a lock may forget it, unnoticed, before another client could get need grants from n
// nodes.
func margin(g, need, n int) int {
	return max(0, g+need-n-1)
}

// coverage is what has been reported about the nodes that lack a lock.
type coverage struct {
	complete bool  // every node has answered the acquire
	missing  int16 // how many nodes lacked it at the last report
}

// CoverageChange is how the number of nodes that hold a lease has changed.
type CoverageChange uint8

const (
	NothingToReport CoverageChange = iota
	Degraded                       // it is on fewer nodes than before
	Restored                       // it is on all nodes again
)

// CheckCoverage returns the change since the last call. If there is one, it also returns the state that has shown it.
func (l *Lease) CheckCoverage() (CoverageChange, Status) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.expectsAllNodes() {
		return NothingToReport, Status{}
	}
	now := l.env.Clock.Now()
	holding, before := l.proof.holding(now, l.env.Voters.Votes), l.coverage.missing
	l.coverage.missing = int16(l.env.N - holding)
	switch {
	case l.coverage.missing > before:
		return Degraded, l.status(now, holding)
	case l.coverage.missing == 0 && before > 0:
		return Restored, l.status(now, holding)
	}
	return NothingToReport, Status{}
}

// expectsAllNodes returns whether the lease is held, and every node has had time to get it.
func (l *Lease) expectsAllNodes() bool {
	return l.phase == held && l.coverage.complete && l.Kind != InTransit
}
