package redlock

import (
	"context"
	"fmt"
	"strings"

	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/waiting"
)

// WithPermits makes the resource a semaphore: up to n callers hold it at once, across all
// processes. Lock, TryLock, Do and Lead take one permit, and Lock.Permit says which. n is from 1 to
// 1 024, and the name has at most 256 bytes.
//
// A permit is a separate lock with its own fencing token, and the other options apply as to any
// lock. A permit does not exclude the holders of other permits, so package fencesql does not accept
// it. If clients disagree about n, the larger limit applies. A call without the option counts as n
// = 1: it takes permit 0, and leaves the other permits available.
//
// The option is refused by MultiLock, MultiDo and RLock, and as a default of the pool.
func WithPermits(n int) LockOption {
	return lockOption(func(o *lockOptions) {
		if n < 1 || n > permit.Most {
			o.fail("WithPermits(%d): a semaphore has from 1 to %d permits", n, permit.Most)
		}
		o.permits = n
	})
}

// Permit returns the number of the semaphore permit that l holds, from 0 to n-1. No other holder
// has the same number meanwhile. For other locks, Permit returns 0.
func (l *Lock) Permit() int {
	if l.isZero() {
		return 0
	}
	_, i := permit.Parse(l.acquisition().Stored(l.pool.voters.Keys)[0])
	return i
}

// Permits returns the n of WithPermits; 0 if the lock was taken without that option.
func (l *Lock) Permits() int {
	if l.isZero() {
		return 0
	}
	return l.acquisition().Permits
}

var (
	errPermitsByDefault = usageError("WithPermits cannot be a default of the pool, for then none of its locks would be exclusive: " +
		"give it to the calls for the semaphore")
	errPermitsOfSeveral = usageError("WithPermits does not fit MultiLock or MultiDo: take the permit with Lock or Do, and the other resources within it")
)

// checkSingle returns an error if the options of a multi-resource call include WithPermits.
func (o *lockOptions) checkSingle() error {
	if o.permits > 0 {
		return errPermitsOfSeveral
	}
	return nil
}

// checkPermits returns an error if WithPermits is used with a read lock or too long a name.
func checkPermits(p *lease.Policy, name string) error {
	switch {
	case p.Permits == 0:
	case p.Mode == lease.Shared:
		return usageError("WithPermits does not fit a read lock, which any number of callers share: to limit their number, use Lock")
	case len(name) > permit.LongestName:
		return usageError("semaphore %s: at most %d bytes; use a hash of the name", reason.Quote(name), permit.LongestName)
	}
	return nil
}

// permitCall is a call for any permit of a semaphore. Each permit is an ordinary lock, so the call
// makes ordinary attempts; internal/permit decides for which permit, and when. The waiting.Call
// inside waitingCall is unused.
type permitCall struct {
	*waitingCall
	sem       *permit.Semaphore
	permit    int  // the permit of the last attempt
	mayBeFree bool // the last search did not show that all permits are taken
}

// tryPermit takes a free permit of a semaphore without waiting.
func (p *Pool) tryPermit(ctx context.Context, c *lockCall) (*lease.Acquisition, error) {
	s := permitCall{waitingCall: &waitingCall{lockCall: *c, pool: p}, sem: p.semaphores.Open(c.Resources()[0], c.Permits)}
	defer s.sem.Close()
	a, err := s.try(ctx)
	c.attempt, c.doubtUntil = s.attempt, s.doubtUntil
	return a, err
}

// awaitPermit waits for any permit of a semaphore, until ctx or WithMaxWait ends or the pool is
// closed.
func (p *Pool) awaitPermit(ctx context.Context, w *waitingCall) (*lease.Acquisition, error) {
	s := permitCall{waitingCall: w, sem: p.semaphores.Open(w.Resources()[0], w.Permits)}
	defer s.sem.Close()

	// 1. Join the local queue of calls that wait for the semaphore. If no call waits there, look
	// for a free permit first.
	inLine := &permit.Call{Rank: w.rank(), Fair: w.Fair, Stop: w.stop}
	if !s.sem.Follow(inLine) {
		a, err := s.search(ctx, permit.Brief)
		if ctx.Err() != nil {
			err = s.searchError(ctx, err)
		}
		failed, ok := err.(*QuorumError)
		if !ok || failed.isOnMiniredis() || ctx.Err() != nil {
			// The call has a permit, or waiting would not help.
			p.report.denied(err, &w.lockCall)
			return a, err
		}
		if !s.sem.Enter(inLine, s.permit, s.refused(failed)) {
			return nil, tooManyWaiters(p.lines.MaxWaiters, w.Resources()[0])
		}
	}

	// 2. Wait for a permit.
	defer inLine.Leave()
	return s.acquireInTurn(ctx, inLine)
}

func (s *permitCall) try(ctx context.Context) (*lease.Acquisition, error) {
	a, err := s.search(ctx, permit.Thorough)
	return a, s.searchError(ctx, err)
}

// search tries permits until one is not taken; effort limits its scans for free permits. It returns
// the result of the last attempt, and sets s.mayBeFree if a permit may have been missed.
func (s *permitCall) search(ctx context.Context, effort permit.Effort) (a *lease.Acquisition, err error) {
	try := func(i int) (taken bool) {
		s.aimAt(i, lease.Ticket{})
		if s.Fair {
			s.pool.offerToWaiters(s.Keys())
		}
		a, err = s.pool.try(ctx, &s.lockCall)
		failed, ok := err.(*QuorumError)
		return ok && failed.isTaken()
	}
	s.mayBeFree = !s.sem.Search(ctx, s.stop, effort, try)

	// A scan does not show who owns a key. A permit that this pool has failed to release looks
	// taken, and only an acquire frees it, so try those too.
	if failed, ok := err.(*QuorumError); ok && failed.isTaken() {
		for _, i := range s.abandoned() {
			if s.mayBeFree = s.mayBeFree || ctx.Err() != nil; s.mayBeFree || !try(i) {
				break
			}
		}
	}
	return a, err
}

// offerToWaiters comes before the attempt of a fair call that is in no queue. If a key has expired,
// the nodes have not yet reserved it for their first waiter, and the call would jump the queue.
func (p *Pool) offerToWaiters(keys []string) {
	for node := range p.nodes.All {
		p.nodes.PassOn(node, keys, protocol.Action{})
	}
}

// abandoned returns the permits that may look taken only because this pool's releases are still
// pending.
func (s *permitCall) abandoned() (permits []int) {
	for _, key := range s.pool.nodes.Abandoned() {
		name, i := permit.Parse(strings.TrimPrefix(key, string(s.pool.voters.Keys)))
		if name == s.Resources()[0] && i < s.Permits {
			permits = append(permits, i)
		}
	}
	return permits
}

// aimAt directs the call's next attempt at permit i.
func (s *permitCall) aimAt(i int, t lease.Ticket) {
	s.permit, s.Ticket, s.Names = i, t, permitNames(s.Resources()[0], i, s.pool.voters.Keys)
}

// searchError converts the error of a search to the call's error. After Shutdown it returns
// ErrClosed, because an interrupted search says nothing about the permits.
func (s *permitCall) searchError(ctx context.Context, err error) error {
	failed, ok := err.(*QuorumError)
	if !ok {
		return err
	}
	select {
	case <-s.stop:
		return ErrClosed
	default:
	}
	return s.ofSemaphore(failed.withContext(ctx.Err()))
}

// ofSemaphore turns the denial of one permit into an error for the whole semaphore, where ErrHeld
// promises that no permit was free.
func (s *permitCall) ofSemaphore(e *QuorumError) *QuorumError {
	switch {
	case e.verdict != ErrHeld:
	case s.mayBeFree:
		e.verdict, e.note = ErrNoQuorum, "the permits that it asked for were taken, but another may be free: try again"
	default:
		e.note = fmt.Sprintf("all %d permits are taken", s.Permits)
	}
	return e
}

// acquireInTurn waits in the local queue of calls for the semaphore. Whenever the queue assigns the
// call a permit that may be free (a turn), the call tries that permit.
func (s *permitCall) acquireInTurn(ctx context.Context, inLine *permit.Call) (*lease.Acquisition, error) {
	limited, cancel := s.wait.limit(ctx, s.pool.clock.Mono().Sub(s.since))
	defer cancel()
	for {
		turn, err := inLine.Turn(limited)
		if err == waiting.ErrClosed {
			return nil, ErrClosed
		} else if err != nil {
			return s.giveUp(ctx, inLine)
		}
		s.aimAt(turn.Permit, lease.Ticket{Place: turn.Place})
		a, _, err := s.pool.acquire(limited, &s.Spec, s.stop)
		switch failed, ok := err.(*QuorumError); {
		case err == nil:
			// The other local calls still need this call's place in the nodes' queues.
			a.ForgetPlace()
			inLine.Report(permit.Result{Outcome: permit.Won, Why: a})
			return a, nil
		case !ok:
			return nil, err
		case ctx.Err() != nil && failed.Granted > 0 && !failed.isTaken():
			// The permit may be free, whatever the last scan showed.
			return nil, s.searchError(ctx, err)
		case limited.Err() != nil:
			return s.giveUp(ctx, inLine)
		default:
			inLine.Report(s.refused(failed))
		}
	}
}

// refused reports a failed attempt. Its result tells the local queue of waiting calls when the
// permit expires, or how long to pause if nodes failed.
func (s *permitCall) refused(failed *QuorumError) permit.Result {
	s.pool.noteFailure(&s.lockCall, failed)
	s.reportDenied(failed)
	if s.holder = failed.Holder; failed.isTaken() {
		return permit.Result{Outcome: permit.Taken, Why: failed, Left: failed.findings().Expiry}
	}
	return permit.Result{Outcome: permit.Failed, Why: failed, Pause: s.pause(failed)}
}

// giveUp ends a call whose ctx or WithMaxWait has run out. WithMaxWait promises to take a free
// permit, so a call whose ctx is still alive makes a last, thorough search unless it knows that no
// permit is free.
func (s *permitCall) giveUp(ctx context.Context, inLine *permit.Call) (*lease.Acquisition, error) {
	known := s.knownFrom(inLine.Last(), nil)
	// The local queue's last ErrHeld is about one permit. Another may be free if nodes have failed
	// since, or if the queue has learned nothing since an inconclusive search.
	outdated := known.verdict == ErrHeld && (inLine.FollowsFailure() || s.mayBeFree && !inLine.IsSettled())
	inLine.Leave()
	if (s.mayBeFree || outdated) && ctx.Err() == nil {
		a, err := s.try(ctx)
		s.pool.report.denied(err, &s.lockCall)
		return a, err
	}
	// Keep an ErrHeld that is not outdated, even if other callers only beat this one to every free
	// permit: the semaphore is busy, and nothing has failed.
	s.mayBeFree = outdated
	e := s.ofSemaphore(known.withContext(ctx.Err()))
	if s.attempt == 1 { // every failed call reports at least one denial
		s.reportDenied(e)
	}
	return nil, e
}

// permitNames returns the resource and the key of permit i. Callers see the semaphore's name; only
// the key tells the permits apart.
func permitNames(semaphore string, i int, keyspace protocol.Keyspace) lease.Names {
	return lease.Names{semaphore, keyspace.Lock(permit.Name(semaphore, i))}
}
