package redlock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/fence"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/token"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
)

// Quorum says how many of N nodes must grant an acquire. Renewals need a majority, whatever the acquire needed.
type Quorum int

const (
	// Majority, the default, is more than half: 3 of 5, 3 of 4.
	Majority Quorum = 0
	// All needs every node: a lock that any N - majority nodes may forget, and that any one node can refuse.
	All Quorum = -1

	invalidQuorum Quorum = -2
)

// AtLeast needs k nodes; fewer than a majority or more than there are nodes is refused by New and Open.
func AtLeast(k int) Quorum {
	if k <= 0 {
		return invalidQuorum
	}
	return Quorum(k)
}

func majorityOf(n int) int { return n/2 + 1 }

// of is the number of grants out of n nodes.
func (q Quorum) of(n int) (int, error) {
	k := int(q)
	switch q {
	case Majority:
		k = majorityOf(n)
	case All:
		k = n
	}
	if k < majorityOf(n) {
		return 0, usageError("WithQuorum: below a majority two callers could hold one lock; of %d nodes at least %d must grant", n, majorityOf(n))
	}
	if k > n {
		return 0, usageError("WithQuorum: AtLeast(%d) can never be reached with %d nodes; use at most %d", k, n, n)
	}
	return k, nil
}

// quorum asks all nodes at once and decides by their votes.
type quorum struct {
	nodes          []*node.Node // set by New, then read-only, like the fields below
	need           int          // grants an acquire needs, K
	majority       int
	timeout        time.Duration // how long a node may take to answer
	connectTimeout time.Duration // how long an acquire waits for connections at most: the longest dial timeout
	clock          clock.Clock
	events         *events
	stopping       chan struct{} // closed when Shutdown or Close begins: it ends acquiring calls
	closing        chan struct{} // closed when Close begins: it ends all other calls
	inUse          *useCount
	counters       counters
	fences         fence.Proposer
	voters         *voters.Voters
	watchdog       *watchdog
	lines          *waiting.Lines   // the calls that wait
	lastUse        clock.AtomicMono // when a lock was last asked for or given back
	timers         sync.Pool        // of stopped timers, for rounds last far shorter than their timers

	queueing  sync.Mutex   // held while an acquire joins the nodes' queues, so that all have the same order
	unlocking sync.RWMutex // shared by each Unlock until its releases are queued, for Close to wait for them
}

// wakeNodes wakes the nodes that have something to send.
func (q *quorum) wakeNodes() {
	for _, n := range q.nodes {
		n.Wake()
	}
}

// acquire runs one acquire round. If it fails, everything that a node may have granted is released in the background.
func (q *quorum) acquire(ctx context.Context, req *request) (*acquisition, error) {
	r, err := q.begin(ctx, req)
	if err != nil {
		return nil, err
	}
	r.ask(nil)
	return q.finishAcquire(ctx, r)
}

// begin makes an acquire round with a token of its own. Call ask next.
func (q *quorum) begin(ctx context.Context, req *request) (*round, error) {
	q.ensureConnected(ctx)
	if bar := q.voters.Barred(); bar > 0 {
		err := &QuorumError{Op: protocol.Acquire.String(), Resources: slices.Clone(req.resources()), Need: q.need, verdict: ErrNoQuorum}
		err.explainWait(q.voters.Outlook(nil))
		err.explainBar(bar)
		return nil, err
	}
	if q.isQuarantined(req.predecessor) {
		err := &QuorumError{Op: protocol.Acquire.String(), Resources: slices.Clone(req.resources()), Need: q.need, verdict: ErrNoQuorum}
		q.explainConflict(err)
		return nil, err
	}
	return q.newAcquire(req), nil
}

func (q *quorum) newAcquire(req *request) *round {
	now := q.clock.Mono()
	q.lastUse.Store(now)
	value := token.New(q.fences.Time(now), req.label)
	if req.polls {
		value = token.Polling(value)
	}
	a := newAcquisition(req, value, len(q.nodes))
	kind := lockKinds[a.kind].acquire
	if kind == acquiring && a.bid.predecessor != "" {
		kind = adopting
	}
	r := q.newRound(kind, a, a.ttl)
	r.Place, r.From = a.bid.place, a.bid.predecessor
	r.done = make(chan struct{})
	return r
}

// finishAcquire waits for an acquire round that was asked, and decides.
func (q *quorum) finishAcquire(ctx context.Context, r *round) (*acquisition, error) {
	// 1. Wait for enough answers.
	a, stop := r.acq, q.stopping
	if a.kind == inTransit {
		stop = q.closing
	}
	why := r.await(ctx, stop)

	// 2. Settle the fence, where the nodes answered different ones.
	if raise := q.raiseFence(a, r); raise != nil {
		r = raise
		why = r.await(ctx, stop)
	}

	// 3. Store the hold of WithOnce.
	complete := !a.once
	if a.once && why == nil && r.verdict == won {
		r, why = q.storeOnce(ctx, a)
		complete = true
	}

	// 4. Count: enough grants, and time left after the last of them.
	a.mu.Lock()
	now := q.clock.Now()
	left := a.remaining(now)
	if r.verdict == won && left > 0 && complete && why != ErrClosed && !q.isQuarantined(a.bid.predecessor) {
		a.phase, a.bid.served, a.bid.predecessor = held, a.kind != inTransit, ""
		a.mu.Unlock()
		return a, nil
	}
	err := r.failure()
	if r.verdict == won && why == nil {
		err.note = "the round took " + clock.Elapsed(a.began, now).String() + ", which leaves nothing of the time the lock may be held"
	}
	q.explainConflict(err)
	if why == ErrClosed {
		a.end(why)
	} else {
		err.ctxErr = cmp.Or(why, ctx.Err()) // it may have ended while the nodes were being connected
		a.end(err)
	}
	a.mu.Unlock()

	// 5. Give back what we cannot keep.
	q.startRelease(a, nil)
	if why == ErrClosed {
		return nil, ErrClosed
	}
	return nil, err
}

// newRenewal makes a renewal round for all nodes. The keys get ttl, or the rest of a long lease or of WithOnce if that is more. Once a
// minimum hold has begun, they get its rest.
func (q *quorum) newRenewal(a *acquisition, ttl time.Duration) *round {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.hold() != holdNotBegun {
		return q.newHoldRound(a)
	}
	now := q.clock.Now()
	return q.newRound(lockKinds[a.kind].renew, a, max(ttl, a.term().left(now), a.onceLeft(now)))
}

// startRenewal sends a renewal that the caller waits for.
func (q *quorum) startRenewal(a *acquisition, ttl time.Duration) *round {
	r := q.newRenewal(a, ttl)
	r.done = make(chan struct{})
	r.ask(nil)
	return r
}

// awaitRenewal waits for the verdict, until ctx ends or enough is closed. It returns what finishRenewal does.
func (q *quorum) awaitRenewal(ctx context.Context, r *round, enough <-chan struct{}) (alive bool, err error) {
	r.gaveUp = r.await(ctx, enough)
	return q.finishRenewal(r)
}

// topUp gives a lock with a fixed lease, for the rest of that lease, to nodes that do not hold it.
func (q *quorum) topUp(a *acquisition) {
	start := q.clock.Now()
	a.mu.Lock()
	began := a.confirmedAt
	left := a.ttl - clock.Elapsed(began, start)
	free := make([]bool, len(a.grants))
	for i, s := range a.grants {
		free[i] = !s.holds()
	}
	a.mu.Unlock()
	if left <= 0 {
		return
	}
	r := q.newRound(toppingUp, a, left)
	r.countsFrom, r.Place = &began, protocol.HeldPlace
	r.ask(func(i int) bool { return free[i] })
}

// finishRenewal applies a renewal's verdict. It returns whether the lock is still held, and why the renewal failed.
func (q *quorum) finishRenewal(r *round) (alive bool, err error) {
	a := r.acq
	alive = q.checkDeadline(a) // a round that was won after the deadline has won nothing
	a.mu.Lock()
	switch {
	case !alive || a.phase != held:
		err = a.err()
		a.mu.Unlock()
		return false, err
	case a.kind == inTransit: // no alarm if too few nodes have it: it was adopted, or will be. Its deadline ends it
		a.mu.Unlock()
		if r.verdict == unknown {
			err = ErrHandedOver // ask again soon
		}
		return true, err
	case r.isSuperseded() && r.verdict != refused: // no alarm: its requests may have been dropped
		a.mu.Unlock()
		return true, ErrUnlocked
	case r.verdict == won && a.seenLoss != nil: // by the keys that an earlier round has set again, whose caller has yet to run
		lost := a.seenLoss
		a.mu.Unlock()
		q.lose(a, lost)
		return false, lost
	case r.verdict == won:
		if r.Op == protocol.Hold {
			a.tenure.hold = holdStored
		}
		a.failedRenewal = nil
		ev := q.newEvent(evRenewed, a)
		a.mu.Unlock()
		q.counters.renewed.Add(1)
		ev.Lateness, ev.Need = r.lateness, r.tally.need
		q.events.emit(evRenewed, ev)
		return true, nil
	}
	failure := r.failure()
	if r.gaveUp != nil && r.verdict == unknown { // that says nothing about the lock: no alarm
		a.mu.Unlock()
		if r.gaveUp == ErrClosed {
			r.gaveUp = reason.Closed // an ErrClosed would say that the work was not begun
		}
		return true, (*unconfirmed)(failure.withContext(r.gaveUp))
	}
	a.failedRenewal = failure
	ev := q.newEvent(evRenewalFailed, a)
	a.mu.Unlock()
	q.counters.renewalsFailed.Add(1)
	ev.Granted, ev.Need, ev.Lateness, ev.Err = r.tally.granted, r.tally.need, r.lateness, (*unconfirmed)(failure)
	q.events.emit(evRenewalFailed, ev)
	if r.verdict == refused {
		a.mu.Lock()
		why, nodes := r.lossReason(), failure.Nodes
		if why == LossRevoked {
			nodes = nil // they say the same
		}
		lost := a.lostError(why, nodes, q.clock)
		a.mu.Unlock()
		q.lose(a, lost)
		return false, lost
	}
	return true, (*unconfirmed)(failure)
}

// isQuarantined returns whether an acquire must fail because clients with other settings may hold locks. One with a predecessor makes no
// new lock.
func (q *quorum) isQuarantined(predecessor string) bool {
	return predecessor == "" && q.voters.Quarantine() > 0
}
