package redlock

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// Shutdown closes the pool gracefully, like http.Server.Shutdown. Waiting and new calls get ErrClosed, and the ctx that Lead gave to its
// function ends. Locks that are held stay valid, and can still be extended, nested and handed over. Once all of them are unlocked, or ctx
// has ended, Shutdown calls Close. It does not wait for a minimum hold, or for a handoff to be adopted.
//
// It returns the error of Close, joined with ctx's error if locks were still in use.
func (p *Pool) Shutdown(ctx context.Context) error {
	if ctx == nil {
		return errNilContext
	}
	p.stopCalls()
	p.resign()
	select {
	case <-p.quorum.inUse.idle:
	case <-p.ended:
	case <-ctx.Done():
		if p.quorum.inUse.count.Load() > 0 {
			return errors.Join(ctx.Err(), p.Close())
		}
	}
	return p.Close()
}

// Close ends all locks of the pool (context.Cause is ErrUnlocked), ends waiting calls with ErrClosed, and waits for the pool's goroutines.
// It takes at most two node timeouts. To let work finish first, use Shutdown.
//
// Close releases no lock under a running function of Do, Lead or Lock.Do. If that does not return within a node timeout, a warning is
// logged and its keys are left to expire. Close cannot see other work, so it releases all other locks at once, with two exceptions: a
// minimum hold stays on the nodes until it is over, and a lock that was handed over lasts for one more TTL at most.
//
// Releases that a node has not confirmed are logged and returned as an error; those keys expire with their TTL or lease. A minimum hold
// that no majority has stored is an error that matches ErrNotReleased. A second Close waits for the first and returns nil.
func (p *Pool) Close() error {
	if p.closed.Swap(true) {
		<-p.ended
		return nil
	}
	defer close(p.ended)
	firstMadeAt.Delete(p.keyspace) // another pool may take its place
	q := p.quorum
	giveUp := q.clock.Mono().Add(2 * q.timeout)
	firstHalf, cancel := context.WithTimeout(context.Background(), q.timeout)
	defer cancel()
	most, cancel := context.WithTimeout(context.Background(), 2*q.timeout-q.timeout/4)
	defer cancel()
	whole, cancel := context.WithTimeout(context.Background(), 2*q.timeout)
	defer cancel()

	// 1. Calls under way end at once; then give back what no work needs.
	close(q.closing)
	p.stopCalls()
	staying := q.endLocks(firstHalf.Done())

	// 2. Work that returns in time unlocks as always. It may leave a minimum hold or a handoff behind.
	select {
	case <-q.inUse.idle:
	case <-firstHalf.Done():
	}
	early := q.startEarlyHolds()
	staying = append(staying, q.endLocks(whole.Done())...)
	unstored := cmp.Or(q.awaitStaying(staying, whole.Done()), q.awaitEarlyHolds(early, whole.Done()))
	if busy := q.watchdog.all(); len(busy) > 0 {
		q.events.emit(evWarning, Event{Resources: busy[0].resources(), Err: usageError("closed while work still runs under %d of its locks, such as %s: "+
			"their keys are left to expire. Use Shutdown to let work finish", len(busy), reason.Names(busy[0].resources()))})
	}

	// 3. Let the nodes finish their queues and undo lists, and end them.
	q.voters.FinishHealing(most.Done()) // or else short-lived clients would leave a restarted node without its vote
	var err error
	if left := p.endNodes(giveUp); left > 0 {
		err = usageError("closed with %d releases unconfirmed; those keys run out with their TTL or lease", left)
		q.events.emit(evUndoPending, Event{Pending: left, Err: err})
	}
	q.leaveBehind(staying)
	if unstored != nil {
		q.events.emit(evWarning, Event{Err: unstored})
		err = errors.Join(err, unstored)
	}

	// 4. End the other goroutines.
	close(q.watchdog.stop)
	_ = p.goroutines.Wait()
	p.semaphores.Wait()
	q.events.close(max(0, giveUp.Sub(q.clock.Mono())))
	return err
}

// beginCall begins an acquiring call that stopCalls waits for. It returns false once the pool takes no more.
func (p *Pool) beginCall() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		p.calls.Add(1)
	}
	return !p.stopped
}

// stopCalls refuses new acquiring calls, ends those under way, and returns when they have ended.
func (p *Pool) stopCalls() {
	p.mu.Lock()
	first := !p.stopped
	p.stopped = true
	p.mu.Unlock()
	if first {
		close(p.quorum.stopping)
		p.quorum.lines.Close()
		defer p.quorum.inUse.done()
	}
	p.calls.Wait()
}

// lastRound is the round with which Close ends a lock.
type lastRound struct {
	r  *round
	ev Event // that tells of the release
}

// endLocks ends all handles, and all locks under which no work runs. It waits for the releases until enough is closed. It returns the
// locks whose keys stay, for awaitStaying and leaveBehind.
func (q *quorum) endLocks(enough <-chan struct{}) (staying []lastRound) {
	var all []lastRound
	q.unlocking.Lock()
	for _, a := range q.watchdog.all() {
		if r, ev := q.startEnding(a); r != nil {
			all = append(all, lastRound{r: r, ev: ev})
		}
	}
	q.unlocking.Unlock()
	q.wakeNodes()
	for _, e := range all {
		if e.r.Op.Releases() {
			_ = q.finishRelease(e.r, e.ev, enough)
			continue
		}
		q.watchdog.remove(e.r.acq)
		staying = append(staying, e)
	}
	return staying
}

// awaitStaying waits for the last rounds of those locks, until enough is closed. It returns the error of the first minimum hold that is
// not stored.
func (q *quorum) awaitStaying(staying []lastRound, enough <-chan struct{}) (unstored error) {
	for _, e := range staying {
		if e.r.Op == protocol.Hold {
			unstored = cmp.Or(unstored, q.awaitHold(e.r, enough))
		} else {
			_ = e.r.await(context.Background(), enough)
		}
	}
	return unstored
}

// leaveBehind ends locks without releasing them. Call it when the nodes have ended: slower ones would drop the last round of a dead lock.
func (q *quorum) leaveBehind(staying []lastRound) {
	for _, e := range staying {
		a := e.r.acq
		a.mu.Lock()
		ended := a.end(ErrUnlocked)
		a.mu.Unlock()
		if ended && a.reportsItsEnd() {
			q.reportReleased(e.ev)
		}
	}
}

// startEnding ends the handles of a lock, and returns its last round; nil if there is none to wait for. That is a release, or a renewal if
// its minimum hold or its handoff is not over.
func (q *quorum) startEnding(a *acquisition) (r *round, released Event) {
	q.checkDeadline(a)
	a.mu.Lock()
	a.closeHandles()
	now := q.clock.Now()
	released = q.newEvent(evReleased, a)
	wasHeld, works, early := a.phase == held, a.users != nil, a.needsEarlyHold(now)
	a.beginHold(now)
	ended := !a.isKept(now) && a.end(ErrUnlocked)
	a.mu.Unlock()
	switch {
	case ended && wasHeld:
		r = q.startRelease(a, make(chan struct{}))
	case ended:
		q.startRelease(a, nil)
	case wasHeld && !works:
		r = q.newRenewal(a, a.ttl)
		r.done = make(chan struct{})
		r.enqueue(nil)
	case early: // renew it now: if it is lost, startEarlyHolds must give it no long keys
		q.watchdog.plan(a, now.Mono)
		q.watchdog.schedule(a)
	}
	return r, released
}

// endNodes returns how many releases are left unconfirmed.
func (p *Pool) endNodes(giveUp clock.Mono) (left int) {
	q := p.quorum
	for _, n := range q.nodes {
		n.Close(giveUp)
	}
	abort := time.AfterFunc(max(0, giveUp.Sub(q.clock.Mono())), func() {
		for _, n := range q.nodes {
			n.Abort()
		}
	})
	defer abort.Stop()
	for _, n := range q.nodes {
		<-n.Done()
	}
	for _, n := range q.nodes {
		left += n.Counts().UndoPending
	}
	return left
}

// useCount counts what a closing pool waits for: handles that are not unlocked, calls of Unlock and Handoff, and the pool itself while it
// takes new calls. Unlike a sync.WaitGroup, it can be awaited in a select.
type useCount struct {
	count atomic.Int64
	once  sync.Once
	idle  chan struct{} // closed when count is first 0
}

func newUseCount() *useCount {
	c := &useCount{idle: make(chan struct{})}
	c.add()
	return c
}

func (c *useCount) add() { c.count.Add(1) }

func (c *useCount) done() {
	if c.count.Add(-1) == 0 {
		c.once.Do(func() { close(c.idle) })
	}
}
