package lease

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Snapshot is a lock at one moment, for events and errors.
type Snapshot struct {
	Age      time.Duration // since the grant or, without a grant, since the first request left
	Validity time.Duration // remaining; 0 after the deadline
	Holding  int           // voting nodes that have the keys
	Margin   int           // how many of them may silently lose the keys, see margin

	LockDelay time.Duration // that follows its interrupted work; 0: none
}

// Snapshot returns the lock's present state.
func (a *Acquisition) Snapshot() Snapshot {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.env.Clock.Now()
	return a.snapshot(now, a.proof.holding(now, a.env.Voters.Votes))
}

func (a *Acquisition) snapshot(now clock.Instant, holding int) Snapshot {
	return Snapshot{
		Age:      clock.Elapsed(a.proof.began, now),
		Validity: max(0, a.proof.remaining(now)),
		Holding:  holding,
		Margin:   margin(a.proof.holding(now, a.env.Voters.VotesApart), a.env.K, a.env.N),

		LockDelay: a.proof.long.orZero().lockDelay,
	}
}

// Gauges returns the lock's part in the pool's statistics: its age, if it is held and has a handle,
// and whether a node lacks the keys or a vote.
func (a *Acquisition) Gauges() (inUseFor time.Duration, degraded bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.env.Clock.Now()
	if a.phase == held && a.handles != nil {
		inUseFor = clock.Elapsed(a.proof.began, now)
	}
	return inUseFor, a.expectsAllNodes() && a.proof.holding(now, a.env.Voters.Votes) < a.env.N
}

// margin returns how many of the g nodes that hold a lock may silently lose the keys without
// letting another client get need grants from n nodes.
func margin(g, need, n int) int {
	return max(0, g+need-n-1)
}

// coverage is what has been reported about the nodes that lack a lock.
type coverage struct {
	complete bool  // all answers to an acquire or a renewal are in
	missing  int16 // how many nodes lacked the lock at the last check
}

// CoverageChange is how the number of nodes that hold a lock has changed.
type CoverageChange uint8

const (
	NothingToReport CoverageChange = iota
	Degraded                       // the lock is on fewer nodes than before
	Restored                       // the lock is on all nodes again
)

// CheckCoverage returns whether, since the last call, the lock has come to be on fewer nodes or on
// all nodes again. With a change, it also returns the snapshot for the event.
func (a *Acquisition) CheckCoverage() (CoverageChange, Snapshot) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.expectsAllNodes() {
		return NothingToReport, Snapshot{}
	}
	now := a.env.Clock.Now()
	holding, before := a.proof.holding(now, a.env.Voters.Votes), a.coverage.missing
	a.coverage.missing = int16(a.env.N - holding)
	switch {
	case a.coverage.missing > before:
		return Degraded, a.snapshot(now, holding)
	case a.coverage.missing == 0 && before > 0:
		return Restored, a.snapshot(now, holding)
	}
	return NothingToReport, Snapshot{}
}

// expectsAllNodes returns whether the lock is held, and every node has had time to get it.
func (a *Acquisition) expectsAllNodes() bool {
	return a.phase == held && a.coverage.complete && a.Mode != InTransit
}
