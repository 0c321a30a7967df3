package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// MultiLock waits for all of the resources, and takes either all or none. It accepts at most 1 024
// resources, with 256 KiB of names, returns one handle, and takes one round trip per node. Order
// and duplicates do not matter, and calls for overlapping sets cannot deadlock. While one resource
// is held, other calls can take the rest, except for some round trips while the call is [next in
// its pool]. If the resources are busy in turn for more than a second, the call [reserves the free
// ones] for a limited time, so that it does not starve. If a majority of nodes loses any of the
// resources, the whole lock is lost.
//
// [next in its pool]: https://github.com/redlock/redlock/blob/main/docs/internals/waiting.md#followers
// [reserves the free ones]: https://github.com/redlock/redlock/blob/main/docs/internals/waiting.md#a-multilock-of-busy-resources
func (p *Pool) MultiLock(ctx context.Context, resources []string, opts ...LockOption) (*Lock, error) {
	call := optionsOfCall(opts)
	if err := call.checkSingle(); err != nil {
		return nil, err
	}
	return p.lock(ctx, resources, blocking, call)
}

// TryMultiLock is TryLock for all of the resources. Its error names one resource that was held.
func (p *Pool) TryMultiLock(ctx context.Context, resources []string, opts ...LockOption) (*Lock, error) {
	call := optionsOfCall(opts)
	if err := call.checkSingle(); err != nil {
		return nil, err
	}
	return p.lock(ctx, resources, nonBlocking, call)
}

// contendedTrips is how many round trips outlast the failing rounds of rival callers. Our acquire
// takes half a trip to reach the nodes, a rival just ahead of us takes one to be denied and release
// its keys, and the nodes' messages that the keys are free take another half. The sum is doubled
// for jitter.
const contendedTrips = 4

// Contended implements waiting.Caller. A waiting MultiLock normally queues only for the key that
// blocked it. If simultaneous callers each got some nodes and none a quorum (a split vote),
// Contended returns how long to queue for all keys to outlast them; otherwise 0.
//
// Each rival counts only once. A rival that is still there in the next round is not a failing
// attempt, but a holder whose other nodes are silent or have lost its key.
func (w *waitingCall) Contended() time.Duration {
	if w.failedRound == nil {
		return 0
	}
	c := w.failedRound.Contest()
	if c.Outcome() != lease.VoteSplit || !c.HasGrants() || c.FirstRival() == w.rival {
		return 0
	}
	w.rival = c.FirstRival()
	// A round trip longer than retryUnit means that this process was paused.
	trip := min(w.pool.nodes.RoundTrip(), w.pool.retryUnit(w.failedRound))
	return contendedTrips * max(lease.ShortestStep, trip)
}

// joinQueues adds a denied MultiLock to the queues of waiters for the keys in u.WaitsFor, on the
// nodes that may have granted the attempt and so get its release. The nodes that denied the call
// have already queued it.
func (p *Pool) joinQueues(release *lease.Round, u lease.QueueUpdate) {
	for i := range p.nodes.All {
		if release.Asks(i) {
			p.nodes.PassOn(i, u.WaitsFor, protocol.Join(u.Place))
		}
	}
}
