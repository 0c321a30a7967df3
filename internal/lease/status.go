package lease

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// Status is a lease at one moment, for events and statistics.
type Status struct {
	Age      time.Duration // since its first request left
	Validity time.Duration // what is left of it; 0 after the deadline
	Holding  int           // voting nodes that have its keys
	Margin   int           // how many of them may forget the keys, unnoticed, before another client could get K grants
	InUse    bool          // it is held, and has a handle
	Degraded bool          // it is held, and a node lacks it although every node has had time to get it
}

// Status returns the lease's present state.
func (l *Lease) Status() Status {
	l.mu.Lock()
	defer l.mu.Unlock()
	env, now := l.env, l.env.Clock.Now()
	holding := l.proof.holding(now, env.Nodes.Votes)
	return Status{
		Age:      clock.Elapsed(l.proof.began, now),
		Validity: max(0, l.proof.remaining(now)),
		Holding:  holding,
		Margin:   margin(l.proof.holding(now, env.Nodes.VotesApart), env.K, env.N),
		InUse:    l.phase == held && l.users != nil,
		Degraded: l.phase == held && l.coverage.complete && l.Kind != InTransit && holding < env.N,
	}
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

// Missing returns how many nodes lack a held lease, and how many did at the last call. Both are 0 until every node has answered.
func (l *Lease) Missing() (now, before int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.phase != held || !l.coverage.complete || l.Kind == InTransit {
		return 0, 0
	}
	now, before = l.env.N-l.proof.holding(l.env.Clock.Now(), l.env.Nodes.Votes), int(l.coverage.missing)
	l.coverage.missing = int16(now)
	return now, before
}
