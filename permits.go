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

// WithPermits makes the resource a semaphore: up to n callers hold it at once, over all processes. Lock, TryLock, Do and Lead take one of its
// permits, and Lock.Permit says which. n is from 1 to 1 024, and the name has at most 256 bytes.
//
// A permit is a lock of its own, with its own fencing token, and the other options apply to it as to any lock. It does not exclude the holders
// of other permits, so package fencesql does not accept it. Clients that disagree about n get the larger limit. A call without the option
// counts as one with n = 1: it takes permit 0, and does not keep others from the rest.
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

// Permit returns which permit of a semaphore the lock is, from 0 to n-1. No other holder has that number meanwhile. It is 0 for other locks.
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

// checkSingle returns an error if the options of a call for several resources are for one only.
func (o *poolOptions) checkSingle(opts []LockOption) error {
	if l, _ := o.merge(opts); l.permits > 0 {
		return errPermitsOfSeveral
	}
	return nil
}

// checkPermits returns an error if WithPermits does not fit a call for this name.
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

// permitCall is a call for any permit of a semaphore. Each permit is an ordinary lock, so the call makes ordinary attempts. internal/permit
// decides for which permit, and when. Of the waitingCall, it uses the reports, pauses and errors, but not the line.
type permitCall struct {
	*waitingCall
	sem       *permit.Semaphore
	permit    int  // of its last attempt
	mayBeFree bool // its last search has not shown that all permits are taken
}

// tryPermit is Pool.try for a semaphore.
func (p *Pool) tryPermit(ctx context.Context, c *lockCall) (*lease.Acquisition, error) {
	s := permitCall{waitingCall: &waitingCall{lockCall: *c, pool: p}, sem: p.semaphores.Open(c.Resources()[0], c.Permits)}
	defer s.sem.Close()
	a, err := s.try(ctx)
	c.attempt, c.doubtUntil = s.attempt, s.doubtUntil
	return a, err
}

// awaitPermit is Pool.acquireInTurn for a semaphore.
func (p *Pool) awaitPermit(ctx context.Context, w *waitingCall) (*lease.Acquisition, error) {
	s := permitCall{waitingCall: w, sem: p.semaphores.Open(w.Resources()[0], w.Permits)}
	defer s.sem.Close()

	// 1. Line up behind the calls of this process that wait. If there are none, look for a free permit first.
	inLine := &permit.Call{Since: w.since, Fair: w.Fair, Stop: w.stop}
	if !s.sem.Follow(inLine) {
		a, err := s.search(ctx, permit.Brief)
		if ctx.Err() != nil {
			err = s.searchError(ctx, err)
		}
		failed, ok := err.(*QuorumError)
		if !ok || failed.isOnMiniredis() || ctx.Err() != nil { // it has a permit, or no wait would help
			p.report.denied(err, &w.lockCall)
			return a, err
		}
		if !s.sem.Enter(inLine, s.permit, s.refused(failed)) {
			return nil, tooManyWaiters(p.lines.MaxWaiters, w.Resources()[0])
		}
	}

	// 2. Wait for one.
	defer inLine.Leave()
	return s.acquireInTurn(ctx, inLine)
}

// try takes a permit if one is free.
func (s *permitCall) try(ctx context.Context) (*lease.Acquisition, error) {
	a, err := s.search(ctx, permit.Thorough)
	return a, s.searchError(ctx, err)
}

// search tries permits until it gets one, or has spent its effort. It returns the result of the last try, and notes whether another permit may
// be free.
func (s *permitCall) search(ctx context.Context, effort permit.Effort) (a *lease.Acquisition, err error) {
	try := func(i int) (taken bool) {
		s.aimAt(i, lease.Ticket{})
		if s.Fair { // a key that has expired is offered to nobody yet, so we would pass those who wait for it
			for node := range s.pool.nodes.All {
				s.pool.nodes.PassOn(node, s.Keys(), protocol.Action{})
			}
		}
		a, err = s.pool.try(ctx, &s.lockCall)
		failed, ok := err.(*QuorumError)
		return ok && failed.isTaken()
	}
	s.mayBeFree = !s.sem.Search(ctx, s.stop, effort, try)

	// A scan does not show whose a token is. One that this pool has given up looks taken, and only an acquire frees it.
	if failed, ok := err.(*QuorumError); ok && failed.isTaken() {
		for _, i := range s.abandoned() {
			if s.mayBeFree = s.mayBeFree || ctx.Err() != nil; s.mayBeFree || !try(i) {
				break
			}
		}
	}
	return a, err
}

// abandoned returns the permits that may look taken only because of tokens that this pool has given up.
func (s *permitCall) abandoned() (permits []int) {
	for _, key := range s.pool.nodes.Abandoned() {
		name, i := permit.Parse(strings.TrimPrefix(key, string(s.pool.voters.Keys)))
		if name == s.Resources()[0] && i < s.Permits {
			permits = append(permits, i)
		}
	}
	return permits
}

// aimAt makes the call's next attempt one for permit i.
func (s *permitCall) aimAt(i int, t lease.Ticket) {
	s.permit, s.Ticket, s.Names = i, t, permitNames(s.Resources()[0], i, s.pool.voters.Keys)
}

// searchError returns the error of a search as that of the call. A search that Shutdown has cut short says nothing about the permits.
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

// ofSemaphore makes the denial of one permit that of the semaphore. ErrHeld promises that no permit was free.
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

// acquireInTurn makes an attempt for each turn that the semaphore gives the call, for the permit that the turn names.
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
			a.ForgetPlace()
			inLine.Report(permit.Result{Outcome: permit.Won, Why: a})
			return a, nil
		case !ok:
			return nil, err
		case ctx.Err() != nil && failed.Granted > 0 && !failed.isTaken(): // the permit may be free, whatever the last scan has shown
			return nil, s.searchError(ctx, err)
		case limited.Err() != nil:
			return s.giveUp(ctx, inLine)
		default:
			inLine.Report(s.refused(failed))
		}
	}
}

// refused reports a failed attempt, and returns what it means for the calls that wait.
func (s *permitCall) refused(failed *QuorumError) permit.Result {
	s.pool.noteFailure(&s.lockCall, failed)
	s.reportDenied(failed)
	if s.holder = failed.Holder; failed.isTaken() {
		return permit.Result{Outcome: permit.Taken, Why: failed, Left: failed.findings().Expiry}
	}
	return permit.Result{Outcome: permit.Failed, Why: failed, Pause: s.pause(failed)}
}

// giveUp ends a call whose ctx or WithMaxWait is over. WithMaxWait promises that a free permit is taken, so unless the call knows that there is
// none, it ends with a thorough search.
func (s *permitCall) giveUp(ctx context.Context, inLine *permit.Call) (*lease.Acquisition, error) {
	known := s.knownFrom(inLine.Last(), nil)
	outdated := known.verdict == ErrHeld && (inLine.FollowsFailure() || s.mayBeFree && !inLine.IsSettled())
	inLine.Leave()
	if (s.mayBeFree || outdated) && ctx.Err() == nil {
		a, err := s.try(ctx)
		s.pool.report.denied(err, &s.lockCall)
		return a, err
	}
	s.mayBeFree = outdated // a call that has lost each free permit to others, in its line too, has met a busy semaphore and no fault
	e := s.ofSemaphore(known.withContext(ctx.Err()))
	if s.attempt == 1 {
		s.reportDenied(e)
	}
	return nil, e
}

// permitNames returns the names of one permit. Callers see the name of the semaphore, and only the key tells the permits apart.
func permitNames(semaphore string, i int, keyspace protocol.Keyspace) lease.Names {
	return lease.Names{semaphore, keyspace.Lock(permit.Name(semaphore, i))}
}
