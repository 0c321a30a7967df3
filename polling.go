package redlock

import (
	"slices"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// WithPolling makes each waiting call ask again after a random pause from min to max, instead of waiting in a queue. Use it while clients of
// another library lock the same keys (see WithKeyPrefix): they know nothing of the queues, so on a busy resource one side would starve. Give
// it their pauses, which for redsync are 50 ms and 250 ms by default. min must be positive, and max at least min. Default off.
//
// Calls are then served in no order, also within the pool, and the pauses replace those of WithRetry. A call still joins the queue where
// polling would starve it, such as behind a pool without this option. So a rolling deploy can remove the option. See docs/waiting.md.
//
// Unlock waits for all nodes, as redsync's does, but at most twice as long as for its quorum.
//
// It cannot be combined with WithFair, or with a Redis Cluster, where other libraries have other keys.
func WithPolling(min, max time.Duration) Option {
	return poolOption(func(o *poolOptions) {
		if min <= 0 || max < min || max > longest {
			o.lock.fail("WithPolling(%v, %v): the shortest pause must be positive, and the longest not below it and at most a year; "+
				"redsync's are 50ms and 250ms", min, max)
		}
		o.lock.polling = retry{min, max}
	})
}

var (
	errPollingAndFair = usageError("WithPolling and WithFair exclude each other: calls that poll have no order, and fair ones would starve " +
		"the other library's clients; use WithFair once those are gone, and WithPolling with them")
	errPollingOnCluster = usageError("WithPolling cannot be used with a Redis Cluster: there our keys have a hash tag, so this library and " +
		"another one do not exclude each other. Switch in two deploys: first take both locks, then only the new one; see docs/migration.md")
)

// polls returns whether a call with these options polls. No other library takes part in a semaphore.
func (o *lockOptions) polls() bool { return o.polling.max > 0 && o.permits <= 1 }

// needsQueue returns whether a round was denied for callers that may never leave the key free: those that queue pass it to each other, and
// readers overlap. The calls of polling pools do not count even if they have queued, or they would keep each other in the queue for good.
func (r *round) needsQueue() bool {
	r.acq.mu.Lock()
	defer r.acq.mu.Unlock()
	return slices.ContainsFunc(r.votes, func(b ballot) bool {
		if b.Kind != protocol.Denied {
			return false
		}
		if protocol.IsOffer(b.Owner) {
			return !protocol.Place(b.Owner).Waiter().Polls()
		}
		owner, isToken := token.Read(b.Owner)
		return isToken && !owner.Revoked && (owner.Reads || !token.Polls(b.Owner))
	})
}

// lingers returns whether the Unlock of a polling pool waits for more answers than its quorum, as other libraries do. Otherwise a caller that
// locks again at once would leave the key free on fewer nodes than theirs, and get most locks. A slow node doubles its time at most. a.mu
// must be held.
func (r *round) lingers() bool {
	if r.kind != unlocking || !r.begun || r.tally.pending() == 0 || !r.q.lines.Polls {
		return false
	}
	r.decideAfter(r.q.clock.Mono().Sub(r.start.Mono), func() bool { return r.decide(won) })
	return true
}
