package redlock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/token"
)

// Quorum says how many of N nodes must grant an acquire. Renewals need a majority, whatever the
// acquire needed.
type Quorum int

const (
	// Majority, the default, is more than half: 3 of 5, 3 of 4.
	Majority Quorum = 0
	// All needs every node. That gives a lock the highest margin (see Lock.Margin), but one node
	// that is down stops all new locks.
	All Quorum = -1

	invalidQuorum Quorum = -2
)

// AtLeast needs k nodes. New and Open return an error if k is below a majority, or above the number
// of nodes.
func AtLeast(k int) Quorum {
	if k <= 0 {
		return invalidQuorum
	}
	return Quorum(k)
}

// of returns how many of n nodes must grant an acquire.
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
		return 0, usageError("WithQuorum(%d) can never be reached with %d nodes; use at most %d", k, n, n)
	}
	return k, nil
}

// acquire makes one attempt to take a lock on all nodes in parallel. If the attempt fails, its keys
// are released in the background, on every node that may have set them. acquire also returns the
// attempt's first round, or nil if no node was asked. Closing stop fails the attempt with
// ErrClosed.
func (p *Pool) acquire(ctx context.Context, spec *lease.Spec, stop <-chan struct{}) (*lease.Acquisition, *lease.Round, error) {
	p.nodes.Connect(ctx, stop)
	if spec.Once {
		p.voters.AwaitPersistence(ctx, stop)
	}
	if err := p.checkMayAcquire(spec); err != nil {
		return nil, nil, err
	}
	r := p.ask(p.newAcquire(spec))
	a, err := p.decide(ctx, r, stop)
	return a, r, err
}

// checkMayAcquire returns an error if the pool must not take new locks now, however the nodes would
// vote: after a fault of the local clock, which measures validity, or while clients with other
// settings may hold locks. WithOnce is also refused if the servers could forget its hold.
func (p *Pool) checkMayAcquire(spec *lease.Spec) error {
	if spec.Once {
		if err := p.voters.CheckOnce(); err != nil {
			return usageError("%w", err)
		}
	}
	if clockPause := p.voters.OwnClockPause(); clockPause > 0 {
		err := p.explain.noQuorum(spec.Resources(), "")
		err.explainForecast(p.voters.ForecastQuorum(nil))
		err.explainClockPause(clockPause)
		return err
	}
	if p.isQuarantined(spec.Predecessor) {
		err := p.explain.noQuorum(spec.Resources(), "")
		p.explain.conflict(err)
		return err
	}
	return nil
}

// isQuarantined reports whether an acquire must fail because clients with other settings, whose
// quorums need not overlap with ours, may still hold locks. In a handoff, predecessor is the owner
// token whose keys the acquire takes over. That makes no new lock, and is exempt.
func (p *Pool) isQuarantined(predecessor string) bool {
	return predecessor == "" && p.voters.Quarantine() > 0
}

// newAcquire makes the first round of an attempt. Each attempt has its own owner token, so that a
// late release cannot free the keys of the next attempt.
func (p *Pool) newAcquire(spec *lease.Spec) *lease.Round {
	return lease.Acquire(p.env, spec, p.newOwner(spec))
}

// newOwner returns the owner token for an attempt that begins now.
func (p *Pool) newOwner(spec *lease.Spec) string {
	now := p.clock.Mono()
	p.nodes.Use(now)
	owner := token.New(p.nodes.Fences.Time(now), spec.Label)
	if spec.Polls {
		owner = token.Polling(owner)
	}
	return owner
}

// decide waits for the answers to the acquire round r, and returns the lock if the attempt wins.
//
// A lock needs grants from K nodes, which is at least a majority (rule 1 of the safety page). Any
// two quorums share a node, and a node grants a key to only one owner. Fewer than K grants would
// only keep others from their quorum, so they are released.
func (p *Pool) decide(ctx context.Context, r *lease.Round, stop <-chan struct{}) (*lease.Acquisition, error) {
	// 1. Wait until K nodes have granted, or no longer can.
	a, predecessor := r.Acquisition, r.From
	gaveUp := p.await(ctx, r, stop)

	// 2. Agree on a fencing token. If too few nodes answered the same number, another round raises
	// their counters, so that the next owner gets a higher token.
	if raise := r.SettleFence(); raise != nil {
		r, gaveUp = p.raiseFence(ctx, raise, stop)
	}

	// 3. For WithOnce, make the keys last for its whole duration (the hold). Without that, the
	// attempt fails even if it won the vote.
	holdIsMissing := a.Once
	if a.Once && gaveUp == nil && r.Verdict() == lease.Won {
		r, gaveUp = p.storeOnce(ctx, a, stop)
		holdIsMissing = false
	}
	if gaveUp == ErrClosed {
		a.End(gaveUp) // the lock was never held, so there is nothing to report
		p.startRelease(a, nil)
		return nil, gaveUp
	}

	// 4. The lock is ours if the last round was won, and TTL - elapsed - drift is still positive
	// (clockdrift.go).
	failure, e := r.Take(!holdIsMissing && !p.isQuarantined(predecessor))
	if failure == nil {
		return a, nil
	}
	err := p.explain.failure(failure)
	if r.Verdict() == lease.Won && gaveUp == nil {
		err.note = "the round took " + a.Snapshot().Age.String() + ", longer than the lock's validity"
	}
	p.explain.conflict(err)
	err.ctxErr = cmp.Or(gaveUp, ctx.Err()) // ctx may have ended while connecting
	err.cutShort = gaveUp != nil && !p.explain.lacksNodes(failure)

	// 5. Roll back what we cannot keep.
	p.carryOut(a, e)
	return nil, err
}

// raiseFence sends the round from SettleFence, and returns it with await's error.
func (p *Pool) raiseFence(ctx context.Context, raise *lease.Round, stop <-chan struct{}) (*lease.Round, error) {
	p.report.counters.raised.Add(1)
	return raise, p.await(ctx, p.ask(raise), stop)
}

// startRelease sends the release of an ended acquisition to every node that may ever have had its
// keys, and returns the round without waiting. A node that has not answered may still apply the
// acquire, so the transport repeats the release until the acquire is too old to be applied.
//
// done, if not nil, is closed once a quorum of nodes is free of the lock's keys, which lets the
// next owner in, or once such a quorum is out of reach.
func (p *Pool) startRelease(a *lease.Acquisition, done chan struct{}) *lease.Round {
	p.nodes.Use(p.clock.Mono())
	r, queues := a.Release()
	// Stop watching a lock that was held or handed off. In any other case the watchdog never had
	// the lock, or an earlier release has removed it.
	if queues.WasHeld || a.Mode == lease.InTransit {
		p.watchdog.locks.Remove(a)
	}
	signalVerdict(r, done)

	// A release also carries an action on the nodes' queues of waiters, such as to join or leave.
	// Nodes that the release skips may need that action too, and get it through PassOn. So do all
	// nodes if the release passes keys to a follower instead.
	requests, passes := p.newRequests(), r.Next.Passes()
	send := func(action protocol.Action) {
		if !passes {
			r.Next = action
		}
		p.enqueue(r, requests)
		for i := range p.nodes.All {
			if passes && action != (protocol.Action{}) || !passes && queues.AllNodes && !r.Asks(i) {
				p.nodes.PassOn(i, a.Keys(), action)
			}
		}
	}
	if queues.WaitsFor != nil { // a denied MultiLock goes on waiting
		p.joinQueues(r, queues)
	}
	if queues.WasHeld { // a local waiter may send its acquire right behind the release
		p.lines.LockEnded(a.Keys(), a.Mode == lease.Shared, queues.Action, send)
	} else {
		send(queues.Action)
	}
	if queues.Gate != nil {
		queues.Gate.Open()
	}
	p.nodes.Wake()
	return r
}

// finishRelease waits for the first release of a held lock, and returns awaitRelease's error. It
// emits released, the event that the caller has prepared, unless the answers show that the lock had
// been lost: then it reports the loss.
func (p *Pool) finishRelease(r *lease.Round, released Event, stop <-chan struct{}) error {
	released.Granted, released.Err = p.awaitRelease(r, stop)
	if errors.Is(released.Err, ErrLost) {
		p.report.lost(r.Acquisition, lease.Effects{Err: released.Err})
	} else {
		p.report.released(released)
	}
	return released.Err
}

// awaitRelease waits until a release is decided or stop is closed, and returns how many nodes are
// free of the lock's keys. The error says why too few are free, or that the lock had been lost.
// There is no ctx parameter, because callers often unlock after their ctx has ended.
func (p *Pool) awaitRelease(r *lease.Round, stop <-chan struct{}) (free int, err error) {
	_ = p.await(context.Background(), r, stop)
	result := r.FinishRelease()
	if result.Failure != nil {
		return result.Free, (*unconfirmed)(p.explain.failure(result.Failure))
	}
	return result.Free, result.Lost
}

// carryOut performs the actions e that package lease, which does no I/O itself, has requested for
// a. carryOut never blocks, so the nodes' goroutines can call it. It returns the release round, if
// it started one.
func (p *Pool) carryOut(a *lease.Acquisition, e lease.Effects) (release *lease.Round) {
	// 1. Effects on the acquisition.
	if e.Release {
		release = p.startRelease(a, e.Await)
	}
	switch e.Report {
	case lease.ReportReleased:
		p.report.released(p.report.event(evReleased, a))
	case lease.ReportLost:
		p.report.lost(a, e)
	}
	if e.HoldLeft > 0 { // the work has lost the lock, but the keys stay for a minimum hold
		p.recordDone(a, e.HoldLeft)
	}
	if e.Reschedule {
		p.watchdog.schedule(a)
	}

	// 2. Effects on its rounds.
	if r := e.Send; r != nil {
		p.enqueue(r, p.newRequests())
		if r.Done != nil { // a caller waits; the watchdog instead wakes the nodes once per batch
			p.nodes.Wake()
		}
	}
	if r := e.CutOff; r != nil { // soon decide the round without its slowest nodes
		time.AfterFunc(e.CutOffIn, func() { p.carryOut(a, r.CutOff()) })
	}
	switch r := e.Decided; {
	case r == nil:
	case r.Done != nil: // a caller waits for the outcome
		close(r.Done)
	case r.Scheduled: // the watchdog's renewal, for which nobody waits
		_ = p.finishRenewal(r, nil) // a failure is reported as an event
	}
	return release
}
