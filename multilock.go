package redlock

import (
	"context"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
)

// MultiLock waits for all of the resources and takes them together, or none: at most 1 024 resources, with 256 KiB of names. It returns one
// handle and takes one round trip per node. Order and duplicates do not matter, and calls for overlapping sets cannot deadlock. While one
// of the resources is held, other calls can take the rest. If they are busy in turn for more than a second, the call
// [reserves the free ones] for a limited time, so that it gets its turn. If a majority of nodes loses one of the resources, the whole lock is
// lost.
//
// [reserves the free ones]: https://github.com/redlock/redlock/blob/main/docs/internals/waiting.md#a-multilock-of-busy-resources
func (p *Pool) MultiLock(ctx context.Context, resources []string, opts ...LockOption) (*Lock, error) {
	if err := p.opts.checkSingle(opts); err != nil {
		return nil, err
	}
	return p.lock(ctx, resources, blocking, opts)
}

// TryMultiLock is TryLock for all of the resources. Its error names one that was held.
func (p *Pool) TryMultiLock(ctx context.Context, resources []string, opts ...LockOption) (*Lock, error) {
	if err := p.opts.checkSingle(opts); err != nil {
		return nil, err
	}
	return p.lock(ctx, resources, nonBlocking, opts)
}

// contendedTrips is how many round trips it takes to outlast the failing rounds of rivals: half a trip for our acquire to reach the nodes,
// one for a rival that was there just before it to be denied and give its keys back, and half a trip for the offers; doubled for jitter.
const contendedTrips = 4

// Contended implements waiting.Caller. After a split vote, a MultiLock stands in the queues of all its keys for the time that this returns.
//
// It reports each rival only once. One that is still there the next time is no failing round, but a holder whose other nodes are silent or
// have lost its key.
func (w *waitingCall) Contended() time.Duration {
	if w.failedRound == nil {
		return 0
	}
	c := w.failedRound.Contest()
	if c.Outcome() != lease.VoteSplit || !c.HasGrants() || c.FirstRival() == w.rival {
		return 0
	}
	w.rival = c.FirstRival()
	trip := min(w.pool.nodes.RoundTrip(), w.pool.retryUnit(w.failedRound)) // a longer one was a pause of this process
	return contendedTrips * max(lease.ShortestStep, trip)
}

// joinQueues puts a MultiLock that was denied into the queues of the keys that it waits for, on the nodes that get its release. The nodes that
// denied it have done so themselves.
func (p *Pool) joinQueues(release *lease.Round, u lease.QueueUpdate) {
	for i := range p.nodes.All {
		if release.Asks(i) {
			p.nodes.PassOn(i, u.WaitsFor, protocol.Join(u.Place))
		}
	}
}
