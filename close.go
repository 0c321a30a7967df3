package redlock

import (
	"cmp"
	"context"
	"errors"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Shutdown closes the pool gracefully, like http.Server.Shutdown. Waiting and new calls get ErrClosed, and the ctx that Lead gave to its
// function ends. Locks that are held stay valid, and can still be extended, nested and handed over. Once all of them are unlocked,
// Shutdown calls Close and returns its error. It does not wait for a minimum hold, or for a handoff to be adopted.
//
// If ctx ends first, the locks that are still in use end as well, but they are not released, because their work may go on. Unless that
// work unlocks them at once, their keys are left to expire: after a TTL, or the whole rest of a lease. The error then also matches ctx's.
func (p *Pool) Shutdown(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	life := p.quorum.life
	life.Stop(p.quorum.lines.Close)
	p.resign()
	select {
	case <-life.InUse.Idle():
	case <-life.Closed():
	case <-ctx.Done():
		if !life.InUse.IsZero() {
			p.quorum.retireAll()
			return errors.Join(ctx.Err(), p.Close())
		}
	}
	return p.Close()
}

// retireAll ends all handles, and leaves it to their callers to unlock them.
func (q *quorum) retireAll() {
	for _, a := range q.watched.All() {
		q.checkDeadline(a)
		a.Retire(ErrUnlocked)
	}
}

// Close ends all locks of the pool (context.Cause is ErrUnlocked), ends waiting calls with ErrClosed, and waits for the pool's goroutines.
// It takes at most two node timeouts: by default 500 ms, or 6 s while the only node of WithBestEffort owes an answer. To let work
// finish first, use Shutdown.
//
// Close releases no lock under a running function of Do, Lead or Lock.Do. If that does not return within 250 ms, or the time of
// WithNodeTimeout, a warning is logged and its keys are left to expire. Close cannot see other work, so it releases all other locks at once,
// with two exceptions: a minimum hold stays on the nodes until it is over, and a lock that was handed over lasts for one more TTL at most.
//
// Releases that a node has not confirmed are logged and returned as an error; those keys expire with their TTL or lease. A minimum hold
// that no majority has stored is an error that matches ErrNotReleased. A second Close waits for the first and returns nil.
func (p *Pool) Close() error {
	q, events := p.quorum, p.quorum.report.events
	if !q.life.BeginClose() {
		<-q.life.Closed()
		return nil
	}
	defer q.life.EndClose()
	firstMadeAt.Delete(p.keyspace)                   // another pool may take its place
	began, pace := q.clock.Mono(), q.nodes.Timeout() // only the waits for answers are as long as a lone node's timeout
	giveUp := began.Add(2 * q.timeout)
	forWork, cancel := context.WithTimeout(context.Background(), pace)
	defer cancel()
	firstHalf, cancel := context.WithTimeout(context.Background(), q.timeout)
	defer cancel()
	most, cancel := context.WithTimeout(context.Background(), 2*q.timeout-q.timeout/4)
	defer cancel()
	whole, cancel := context.WithTimeout(context.Background(), 2*q.timeout)
	defer cancel()

	// 1. Calls under way end at once; then give back what no work needs.
	q.life.Stop(q.lines.Close)
	locks := lockCloser{q: q}
	locks.end(firstHalf.Done())

	// 2. Work that returns in time unlocks as always. It may leave a minimum hold or a handoff behind.
	select {
	case <-q.life.InUse.Idle():
	case <-forWork.Done():
	}
	locks.startEarlyHolds()
	locks.end(whole.Done())
	unstored := locks.awaitHolds(whole.Done())
	if busy := q.watched.All(); len(busy) > 0 {
		events.emit(evWarning, Event{Resources: busy[0].Resources(), Err: usageError("closed while work still runs under %d of its locks, such as %s: "+
			"their keys are left to expire. Give Shutdown time to let work finish", len(busy), reason.Names(busy[0].Resources()))})
	}

	// 3. Let the nodes finish their queues and undo lists, and end them.
	q.voters.AwaitRecovery(most.Done()) // or else short-lived clients would leave a restarted node without its vote
	var err error
	q.nodes.AwaitLoneNode(most)
	lastTry := min(giveUp, max(began.Add(2*pace), q.clock.Mono().Add(pace)))
	if left := q.nodes.Close(lastTry); left > 0 {
		err = usageError("closed with %d releases unconfirmed; those keys run out with their TTL or lease", left)
		events.emit(evUndoPending, Event{Pending: left, Err: err})
	}
	locks.leaveBehind()
	if unstored != nil {
		events.emit(evWarning, Event{Err: unstored})
		err = errors.Join(err, unstored)
	}

	// 4. End the other goroutines.
	close(p.watchdog.stop)
	_ = p.goroutines.Wait()
	p.semaphores.Wait()
	events.close(max(0, giveUp.Sub(q.clock.Mono())))
	return err
}

// lockCloser ends the locks of a pool that closes, and remembers those whose keys stay.
type lockCloser struct {
	q       *quorum
	staying []lastRound // minimum holds and handoffs
	early   []*round    // minimum holds of work that still runs
}

// lastRound is the round with which Close ends a lock.
type lastRound struct {
	*round
	released Event
}

// end ends all handles, and all locks under which no work runs. It waits for the releases until enough is closed.
func (c *lockCloser) end(enough <-chan struct{}) {
	q := c.q
	var releases []lastRound
	q.unlocking.Lock()
	for _, a := range q.watched.All() {
		q.checkDeadline(a)
		switch released := q.report.event(evReleased, a); a.Close(ErrUnlocked) {
		case lease.ReleaseHeld:
			releases = append(releases, lastRound{q.startRelease(a, make(chan struct{})), released})
		case lease.ReleaseLost:
			q.startRelease(a, nil)
		case lease.RenewAndLeave:
			r := q.newRound(a.Renewal(lease.ToKeep), make(chan struct{}))
			r.enqueue()
			q.watched.Remove(a)
			c.staying = append(c.staying, lastRound{r, released})
		case lease.Reschedule:
			q.schedule(a)
		}
	}
	q.unlocking.Unlock()
	q.nodes.Wake()
	for _, last := range releases {
		_ = q.finishRelease(last.round, last.released, enough)
	}
}

// startEarlyHolds stores the minimum holds of work that outlasts Close, and so cannot store them itself.
func (c *lockCloser) startEarlyHolds() {
	for _, a := range c.q.watched.All() {
		if r := a.EarlyHold(); r != nil {
			c.early = append(c.early, c.q.ask(r))
		}
	}
}

// awaitHolds waits for the rounds of the locks whose keys stay, until enough is closed. It returns the error of the first minimum hold that
// is not stored.
func (c *lockCloser) awaitHolds(enough <-chan struct{}) (unstored error) {
	for _, last := range c.staying {
		if last.Op == protocol.Hold {
			unstored = cmp.Or(unstored, c.q.awaitHold(last.round, enough))
		} else {
			_ = last.await(context.Background(), enough)
		}
	}
	for _, r := range c.early {
		_ = c.q.awaitRenewal(context.Background(), r, enough)
		unstored = cmp.Or(unstored, c.q.explain.hold(r.HoldFailure()))
	}
	return unstored
}

// leaveBehind ends locks without releasing them. Call it when the nodes have ended: slower ones would drop the last round of a dead lock.
func (c *lockCloser) leaveBehind() {
	for _, last := range c.staying {
		if last.Lease.End(ErrUnlocked).Report == lease.ReportReleased {
			c.q.report.released(last.released)
		}
	}
}
