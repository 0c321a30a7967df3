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

// acquire makes one attempt: it asks all nodes at once, and decides by their answers. If the attempt fails, everything that a node may have
// granted is released in the background. acquire also returns the attempt's first round, which is nil if no node could be asked.
// If stop is closed first, the attempt fails with ErrClosed.
func (p *Pool) acquire(ctx context.Context, spec *lease.Spec, stop <-chan struct{}) (*lease.Acquisition, *lease.Round, error) {
	p.nodes.Connect(ctx, stop)
	if err := p.checkMayAcquire(spec); err != nil {
		return nil, nil, err
	}
	r := p.ask(p.newAcquire(spec))
	a, err := p.decide(ctx, r, stop)
	return a, r, err
}

// checkMayAcquire returns an error if the pool must take no new lock now, however its nodes would vote. That is so after its own clock was
// wrong, for it could not tell a lock's validity, and during a quarantine.
func (p *Pool) checkMayAcquire(spec *lease.Spec) error {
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

// isQuarantined returns whether an acquire must fail because clients with other settings may hold locks. Their quorums need not overlap with
// ours. An acquire with a predecessor, as in a handoff, makes no new lock, so it is exempt.
func (p *Pool) isQuarantined(predecessor string) bool {
	return predecessor == "" && p.voters.Quarantine() > 0
}

// newAcquire makes the first round of an attempt. Each attempt has an owner token of its own, so that the late release of one cannot free
// the keys of the next.
func (p *Pool) newAcquire(spec *lease.Spec) *lease.Round {
	now := p.clock.Mono()
	p.nodes.Use(now)
	owner := token.New(p.nodes.Fences.Time(now), spec.Label)
	if spec.Polls {
		owner = token.Polling(owner)
	}
	return lease.Acquire(p.env, spec, owner)
}

// decide waits for the answers to an acquire that has been sent, and returns the lock if they make one.
//
// A lock needs the grants of K nodes, which is a majority at least (rule 1 of the safety page). So the nodes of two owners would overlap, and
// a node grants a key to only one. Fewer grants are worth nothing, and would keep others from their quorum, so they are given back.
func (p *Pool) decide(ctx context.Context, r *lease.Round, stop <-chan struct{}) (*lease.Acquisition, error) {
	// 1. Wait until K nodes have granted, or no longer can.
	a, predecessor := r.Acquisition, r.From
	gaveUp := p.await(ctx, r, stop)

	// 2. Agree on a fencing token. That takes another round if too few of them have answered the same one.
	if raise := r.SettleFence(); raise != nil {
		p.report.counters.raised.Add(1)
		r = p.ask(raise)
		gaveUp = p.await(ctx, r, stop)
	}

	// 3. Store the hold of WithOnce. Without that, such a lock must not be taken, even if its vote was won.
	holdIsMissing := a.Once
	if a.Once && gaveUp == nil && r.Verdict() == lease.Won {
		r, gaveUp = p.storeOnce(ctx, a, stop)
		holdIsMissing = false
	}
	if gaveUp == ErrClosed {
		a.End(gaveUp) // it never was a lock, so there is nothing to report
		p.startRelease(a, nil)
		return nil, gaveUp
	}

	// 4. The lock is ours if the last round was won, and TTL - elapsed - drift is still positive (clockdrift.go).
	failure, e := r.Take(!holdIsMissing && !p.isQuarantined(predecessor))
	if failure == nil {
		return a, nil
	}
	err := p.explain.failure(failure)
	if r.Verdict() == lease.Won && gaveUp == nil {
		err.note = "the round took " + a.Snapshot().Age.String() + ", longer than the lock's validity"
	}
	p.explain.conflict(err)
	err.ctxErr = cmp.Or(gaveUp, ctx.Err()) // it may have ended while the nodes were being connected
	err.cutShort = gaveUp != nil && !p.explain.lacksNodes(failure)

	// 5. Roll back what we cannot keep.
	p.carryOut(a, e)
	return nil, err
}

// startRelease releases a dead acquisition on every node that may ever have had its keys. That includes a node that has not answered: it
// may still apply the acquire, so the transport repeats the release until it no longer can.
//
// done may be nil. It is closed once K nodes are free of the token, which lets the next owner in, or once they no longer can be.
func (p *Pool) startRelease(a *lease.Acquisition, done chan struct{}) *lease.Round {
	p.nodes.Use(p.clock.Mono())
	r, queues := a.Release()
	if queues.WasHeld || a.Mode == lease.InTransit { // others were never watched, or are released for a second time
		p.watchdog.locks.Remove(a)
	}
	signalVerdict(r, done)

	// A release also tells the nodes what becomes of our place in their queues of waiters.
	requests := p.newRequests()
	send := func(action protocol.Action) {
		r.Next = action
		p.enqueue(r, requests)
		for i := range p.nodes.All {
			if queues.AllNodes && !r.Asks(i) {
				p.nodes.PassOn(i, a.Keys(), action)
			}
		}
	}
	if queues.WaitsFor != nil {
		p.joinQueues(r, queues)
	}
	if queues.WasHeld { // another call of this process may wait for the lock, and follow the release at once
		p.lines.LockEnded(a.Keys(), a.Mode == lease.Shared, queues.Action, send)
	} else {
		send(queues.Action)
	}
	p.nodes.Wake()
	return r
}

// finishRelease is awaitRelease for the first release of a held lock. It also reports how the lock has ended, with the given event unless the
// answers show a loss.
func (p *Pool) finishRelease(r *lease.Round, released Event, stop <-chan struct{}) error {
	released.Granted, released.Err = p.awaitRelease(r, stop)
	if errors.Is(released.Err, ErrLost) {
		p.report.lost(r.Acquisition, lease.Effects{Err: released.Err})
	} else {
		p.report.released(released)
	}
	return released.Err
}

// awaitRelease waits until a release is decided or stop is closed, and returns how many nodes are free of the token. The error says why they
// are too few, or is the loss that the answers have shown. No ctx ends the wait, because callers often unlock after theirs has ended.
func (p *Pool) awaitRelease(r *lease.Round, stop <-chan struct{}) (free int, err error) {
	_ = p.await(context.Background(), r, stop)
	result := r.FinishRelease()
	if result.Failure != nil {
		return result.Free, (*unconfirmed)(p.explain.failure(result.Failure))
	}
	return result.Free, result.Lost
}

// carryOut does what a call of package lease has asked for. It never blocks, so the nodes' goroutines can call it. It returns the release
// that it has begun, if any.
func (p *Pool) carryOut(a *lease.Acquisition, e lease.Effects) (release *lease.Round) {
	// 1. The acquisition.
	if e.Release {
		release = p.startRelease(a, e.Await)
	}
	switch e.Report {
	case lease.ReportReleased:
		p.report.released(p.report.event(evReleased, a))
	case lease.ReportLost:
		p.report.lost(a, e)
	}
	if e.HoldLeft > 0 {
		p.recordDone(a, e.HoldLeft)
	}
	if e.Reschedule {
		p.watchdog.schedule(a)
	}

	// 2. Its rounds.
	if r := e.Send; r != nil {
		p.enqueue(r, p.newRequests())
		if r.Done != nil { // a caller waits. The watchdog wakes the nodes itself, once for many renewals
			p.nodes.Wake()
		}
	}
	if r := e.CutOff; r != nil {
		time.AfterFunc(e.CutOffIn, func() { p.carryOut(a, r.CutOff()) })
	}
	switch r := e.Decided; {
	case r == nil:
	case r.Done != nil:
		close(r.Done)
	case r.Scheduled:
		_ = p.finishRenewal(r, nil) // the observer hears of a failure
	}
	return release
}
