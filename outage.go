package redlock

import (
	"errors"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// outage bounds how long one try asks again while its servers restart or fail over. The retries of go-redis do that for other libraries.
type outage struct {
	giveUp clock.Mono // monotonic since the epoch; 0 before the first failure
}

// isRecent takes a failure, and returns whether to ask again.
func (o *outage) isRecent(now clock.Mono, nodeTimeout time.Duration) bool {
	if o.giveUp == 0 {
		o.giveUp = now.Add(tryForAtMost * nodeTimeout)
	}
	return now < o.giveUp
}

// isOutage returns whether an acquire has failed only for want of nodes that may vote at any moment. That takes a pool without a restart
// guard.
func (q *quorum) isOutage(failed *QuorumError) bool {
	if q.voters.Guard > 0 || failed.verdict != ErrNoQuorum || failed.cause != nil || failed.outvoted || failed.Granted >= failed.Need {
		return false
	}
	return !q.isRuledOut(failed, func(why error) bool { return !q.voters.IsOutage(why) })
}

// isShutOut returns whether a pool without a restart guard has met a keyspace that has one.
func (q *quorum) isShutOut(failed *QuorumError) bool {
	return q.isRuledOut(failed, func(why error) bool { return errors.As(why, new(protocol.GuardedError)) })
}

// isRuledOut returns whether so many nodes have such a reason that the others are no quorum.
func (q *quorum) isRuledOut(failed *QuorumError, such func(why error) bool) bool {
	others := len(q.nodes)
	for _, n := range failed.Nodes {
		if such(n.Err) {
			others--
		}
	}
	return others < q.need
}
