package redlock

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
)

// Quorum says how many of N nodes must grant an acquire. Renewals need a majority, whatever the acquire needed.
type Quorum int

const (
	// Majority, the default, is more than half: 3 of 5, 3 of 4.
	Majority Quorum = 0
	// All needs every node. That gives a lock the highest margin (see Lock.Margin), but one node that is down stops all new locks.
	All Quorum = -1

	invalidQuorum Quorum = -2
)

// AtLeast needs k nodes. New and Open return an error if k is below a majority, or above the number of nodes.
func AtLeast(k int) Quorum {
	if k <= 0 {
		return invalidQuorum
	}
	return Quorum(k)
}

// of is the number of grants out of n nodes.
func (q Quorum) of(n int) (int, error) {
	k := int(q)
	switch q {
	case Majority:
		k = protocol.Majority(n)
	case All:
		k = n
	}
	if k < protocol.Majority(n) {
		return 0, usageError("WithQuorum: below a majority two callers could hold one lock; of %d nodes at least %d must grant", n, protocol.Majority(n))
	}
	if k > n {
		return 0, usageError("WithQuorum: AtLeast(%d) can never be reached with %d nodes; use at most %d", k, n, n)
	}
	return k, nil
}

// quorum acquires, renews and releases locks by the votes of all nodes. It only joins its parts, each of which guards its own state.
type quorum struct {
	need    int           // grants that an acquire needs, K. Set by start, then read-only, like the others of this group
	timeout time.Duration // how long a node may take to answer
	clock   clock.Clock
	nodes   *node.Set
	voters  *voters.Voters // which of them may vote
	leases  *lease.Env
	watched *agenda.Agenda[*lease.Lease] // the locks that are held or draining, by when the watchdog attends to them
	lines   *waiting.Lines               // the calls that wait
	life    *lifecycle
	report  *reporter
	explain explainer

	timers    sync.Pool    // of stopped timers, for rounds last far shorter than their timers
	unlocking sync.RWMutex // shared by each Unlock until its releases are queued, for Close to wait for them
}

// acquire makes one attempt. If it fails, everything that a node may have granted is released in the background.
func (q *quorum) acquire(ctx context.Context, req *lease.Request) (*lease.Lease, error) {
	r, err := q.startAcquire(ctx, req)
	if err != nil {
		return nil, err
	}
	return q.finishAcquire(ctx, r)
}

// startAcquire connects the nodes and asks all of them at once, unless the pool may take no new lock now.
func (q *quorum) startAcquire(ctx context.Context, req *lease.Request) (*round, error) {
	q.nodes.Connect(ctx)
	if bar := q.voters.OwnClockPause(); bar > 0 {
		err := q.explain.noQuorum(req.Resources(), "")
		err.explainWait(q.voters.ForecastQuorum(nil))
		err.explainBar(bar)
		return nil, err
	}
	if q.isQuarantined(req.Predecessor) {
		err := q.explain.noQuorum(req.Resources(), "")
		q.explain.conflict(err)
		return nil, err
	}
	return q.ask(q.newAcquire(req)), nil
}

// newAcquire makes the first round of an attempt. Each attempt has a token of its own, so that the late release of one cannot free the next.
func (q *quorum) newAcquire(req *lease.Request) *lease.Round {
	now := q.clock.Mono()
	q.nodes.Use(now)
	value := token.New(q.nodes.Fences.Time(now), req.Label)
	if req.Polls {
		value = token.Polling(value)
	}
	return lease.Acquire(q.leases, req, value)
}

// finishAcquire waits for the answers to an acquire, and decides.
func (q *quorum) finishAcquire(ctx context.Context, r *round) (*lease.Lease, error) {
	// 1. Wait until K nodes have granted, or no longer can.
	a, predecessor, stop := r.Lease, r.From, q.life.Stopping()
	if a.Kind == lease.InTransit {
		stop = q.life.Closing()
	}
	why := r.await(ctx, stop)

	// 2. Agree on a fencing token, if they have answered different ones.
	if raise := r.SettleFence(); raise != nil {
		q.report.counters.raised.Add(1)
		r = q.ask(raise)
		why = r.await(ctx, stop)
	}

	// 3. Store the hold of WithOnce.
	complete := !a.Once
	if a.Once && why == nil && r.Verdict() == lease.Won {
		r, why = q.storeOnce(ctx, a)
		complete = true
	}
	if why == ErrClosed {
		a.End(why)
		q.startRelease(a, nil)
		return nil, why
	}

	// 4. The lock is ours if the last round was won, and TTL - elapsed - drift is still positive.
	failure := r.Take(complete && !q.isQuarantined(predecessor))
	if failure == nil {
		return a, nil
	}
	err := q.explain.failure(failure)
	if r.Verdict() == lease.Won && why == nil {
		err.note = "the round took " + a.Status().Age.String() + ", longer than the lock's validity"
	}
	q.explain.conflict(err)
	err.ctxErr = cmp.Or(why, ctx.Err()) // it may have ended while the nodes were being connected

	// 5. Roll back what we cannot keep.
	q.startRelease(a, nil)
	return nil, err
}

// storeOnce gives the keys of an acquire that was won the expiry of the whole hold. It returns that round, and the result of its await.
func (q *quorum) storeOnce(ctx context.Context, a *lease.Lease) (*round, error) {
	r := q.ask(a.StoreOnce())
	why := r.await(ctx, q.life.Stopping())
	if r.Verdict() == lease.Won && a.Terms().TTL <= defaultTTL {
		q.recordDone(a, r.TTL)
	}
	return r, why
}

// isQuarantined returns whether an acquire must fail because clients with other settings may hold locks. One with a predecessor makes no
// new lock.
func (q *quorum) isQuarantined(predecessor string) bool {
	return predecessor == "" && q.voters.Quarantine() > 0
}

// startRelease releases a dead lease on every node that may ever have had its keys, and updates the queues of waiting calls. done may be
// nil. It is closed once K nodes are free of the token, or no longer can be.
func (q *quorum) startRelease(a *lease.Lease, done chan struct{}) *round {
	q.nodes.Use(q.clock.Mono())
	release, plan := a.Release()
	if plan.Sequel == lease.WakeLocalWaiter || a.Kind == lease.InTransit { // others were never watched, or are released again
		q.watched.Remove(a)
	}
	r := q.newRound(release, done)
	send := func(next protocol.Action) {
		r.Next = next
		r.enqueue()
		for i := range q.nodes.All {
			if plan.AllNodes && !r.Asks(i) {
				q.nodes.PassOn(i, a.Keys(), next)
			}
		}
	}
	switch plan.Sequel {
	case lease.WakeLocalWaiter:
		q.lines.Ended(a.Keys(), a.Kind == lease.Shared, plan.Next, send)
	case lease.AwaitBlockingKey:
		q.queueForKey(release, plan.Place, plan.Blocking)
		send(plan.Next)
	case lease.NothingMore:
		send(plan.Next)
	}
	q.nodes.Wake()
	return r
}
