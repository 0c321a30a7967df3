package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// WithOnce runs a job at most once in d, over all hosts. It is WithMinHold with the hold stored on a majority before the call returns, which
// takes a second round trip. So the hold also stays if the process crashes or is cut off during the job, and nobody repeats a job that may be
// half done. If the hold cannot be stored, the attempt fails with ErrNoQuorum.
//
// Use it with TryLock or WithMaxWait(0): a call that waits gets the lock when d is over. WithMaxHold limits the job. The hold ends early only
// by "redlock release", or if a quorum of servers loses the keys, as in restarts without persistence after the process has ended.
//
// Default off. d is at most a year. It replaces WithMinHold, and does not fit WithLease, read locks or handoffs.
func WithOnce(d time.Duration) LockOption {
	return lockOption(func(o *lockOptions) {
		if d <= 0 || d > longest {
			o.fail("WithOnce(%v): the time in which the job runs once must be positive, and at most a year", d)
		}
		o.minHold, o.once = d, true
	})
}

var errOnceAndHandoff = usageError("a lock with WithOnce cannot be handed over or adopted, for a handoff ends its hold: use WithMinHold in the " +
	"process that adopts it")

const onceNotStored = "the lock was granted, but its hold could not be stored, so it is given back. Nodes that do not answer may keep it " +
	`until the hold is over, or until "redlock release"`

// storeOnce gives the keys of an acquire that was won the expiry of the whole hold. The acquire itself does not: most of those that fail would
// leave long keys on the nodes that miss their release. It returns the decided round, and what round.await does.
func (q *quorum) storeOnce(ctx context.Context, a *acquisition) (*round, error) {
	a.mu.Lock()
	r := q.newRound(storingOnce, a, max(a.ttl, a.minHold))
	a.mu.Unlock()
	r.done = make(chan struct{})
	r.ask(nil)
	why := r.await(ctx, q.stopping)
	if r.verdict == won && a.ttl <= defaultTTL {
		q.recordDone(a, r.TTL)
	}
	return r, why
}

// onceLeft returns the rest of the hold of WithOnce; 0 for other locks. a.mu must be held.
func (a *acquisition) onceLeft(now clock.Instant) time.Duration {
	if !a.once {
		return 0
	}
	return a.keep().left(now)
}
