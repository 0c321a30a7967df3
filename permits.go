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
	_, i := permit.Parse(l.lease().Stored(l.q.voters.Keys)[0])
	return i
}

// Permits returns the n of WithPermits; 0 if the lock was taken without that option.
func (l *Lock) Permits() int {
	if l.isZero() {
		return 0
	}
	return l.lease().Permits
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
	case p.Kind == lease.Shared:
		return usageError("WithPermits does not fit a read lock, which any number of callers share: to limit their number, use Lock")
	case len(name) > permit.LongestName:
		return usageError("semaphore %s: at most %d bytes; use a hash of the name", reason.Quote(name), permit.LongestName)
	}
	return nil
}

// seeker is a call for any permit of a semaphore. internal/permit decides for which one it asks, and when.
type seeker struct {
	*waiter
	sem    *permit.Semaphore
	permit int // of its last round
}

// tryAny is try for a resource that may be a semaphore.
func (p *Pool) tryAny(ctx context.Context, req *request) (*lease.Lease, error) {
	q := p.quorum
	if req.Permits <= 1 {
		return q.try(ctx, req)
	}
	s := seeker{waiter: &waiter{request: *req, q: q}, sem: p.semaphores.Open(req.Resources()[0], req.Permits)}
	defer s.sem.Close()
	a, err := s.try(ctx)
	req.attempt, req.doubtUntil = s.attempt, s.doubtUntil
	return a, err
}

// awaitAny is wait for a resource that may be a semaphore.
func (p *Pool) awaitAny(ctx context.Context, w *waiter) (*lease.Lease, error) {
	q := p.quorum
	if w.Permits <= 1 {
		return q.wait(ctx, w)
	}
	s := seeker{waiter: w, sem: p.semaphores.Open(w.Resources()[0], w.Permits)}
	defer s.sem.Close()
	call := &permit.Call{Since: w.since, Fair: w.Fair}
	if !s.sem.Follow(call) {
		a, err := s.search(ctx, permit.Brief)
		if ctx.Err() != nil {
			err = s.verdict(ctx, err)
		}
		failed, ok := err.(*QuorumError)
		if !ok || failed.isOnMiniredis() || ctx.Err() != nil {
			q.report.denied(err, &w.request)
			return a, err
		}
		if !s.sem.Enter(call, s.permit, s.refused(failed)) {
			return nil, tooManyWaiters(q.lines.Most, w.Resources()[0])
		}
	}
	defer call.Leave()
	return s.wait(ctx, call)
}

// try takes a permit if one is free.
func (s *seeker) try(ctx context.Context) (*lease.Lease, error) {
	a, err := s.search(ctx, permit.Thorough)
	return a, s.verdict(ctx, err)
}

// search returns the result of the last permit that it has tried, and notes whether another one may be free.
func (s *seeker) search(ctx context.Context, effort permit.Effort) (a *lease.Lease, err error) {
	try := func(i int) (taken bool) {
		s.aimAt(i, lease.Ticket{})
		if s.Fair { // a key that has expired is offered to nobody yet
			for node := range s.q.nodes.All {
				s.q.nodes.PassOn(node, s.Keys(), protocol.Action{})
			}
		}
		a, err = s.q.try(ctx, &s.request)
		failed, ok := err.(*QuorumError)
		return ok && failed.isTaken()
	}
	s.unsure = !s.sem.Search(ctx, effort, try)

	// A scan does not show whose a token is. One that this pool has given up looks taken, and only an acquire frees it.
	if failed, ok := err.(*QuorumError); ok && failed.isTaken() {
		for _, i := range s.abandoned() {
			if s.unsure = s.unsure || ctx.Err() != nil; s.unsure || !try(i) {
				break
			}
		}
	}
	return a, err
}

// abandoned returns the permits that may look taken only because of tokens that this pool has given up.
func (s *seeker) abandoned() (permits []int) {
	for _, key := range s.q.nodes.Abandoned() {
		name, i := permit.Parse(strings.TrimPrefix(key, string(s.q.voters.Keys)))
		if name == s.Resources()[0] && i < s.Permits {
			permits = append(permits, i)
		}
	}
	return permits
}

func (s *seeker) aimAt(i int, t lease.Ticket) {
	s.permit, s.Ticket, s.Names = i, t, permitNames(s.Resources()[0], i, s.q.voters.Keys)
}

// verdict returns the error of a search as that of the call.
func (s *seeker) verdict(ctx context.Context, err error) error {
	failed, ok := err.(*QuorumError)
	if !ok {
		return err
	}
	select {
	case <-s.q.life.Stopping():
		return ErrClosed
	default:
	}
	return s.ofAll(failed.withContext(ctx.Err()))
}

// ofAll makes the denial of one permit that of the semaphore. ErrHeld promises that no permit was free.
func (s *seeker) ofAll(e *QuorumError) *QuorumError {
	switch {
	case e.verdict != ErrHeld:
	case s.unsure:
		e.verdict, e.note = ErrNoQuorum, "the permits that it asked for were taken, but another may be free: try again"
	default:
		e.note = fmt.Sprintf("all %d permits are taken", s.Permits)
	}
	return e
}

// wait runs a round for each turn of the call.
func (s *seeker) wait(ctx context.Context, call *permit.Call) (*lease.Lease, error) {
	limited, cancel := s.limitWait(ctx, s.q.clock.Mono().Sub(s.since))
	defer cancel()
	for {
		turn, err := call.Turn(limited)
		if err == waiting.ErrClosed {
			return nil, ErrClosed
		} else if err != nil {
			return s.giveUp(ctx, call)
		}
		s.aimAt(turn.Permit, lease.Ticket{Place: turn.Place})
		a, err := s.q.acquire(limited, &s.Request)
		switch failed, ok := err.(*QuorumError); {
		case err == nil:
			a.ForgetPlace()
			call.Report(permit.Result{Outcome: permit.Won, Why: a})
			return a, nil
		case !ok:
			return nil, err
		case limited.Err() != nil:
			return s.giveUp(ctx, call)
		default:
			call.Report(s.refused(failed))
		}
	}
}

// refused reports a failed attempt, and returns what it means for the calls that wait.
func (s *seeker) refused(failed *QuorumError) permit.Result {
	s.q.noteFailure(&s.request, failed)
	s.reportDenied(failed)
	if s.holder = failed.Holder; failed.isTaken() {
		return permit.Result{Outcome: permit.Taken, Why: failed}
	}
	return permit.Result{Outcome: permit.Failed, Why: failed, Pause: s.pause(failed)}
}

// giveUp ends a call whose ctx or WithMaxWait is over. The latter never cuts the first search short.
func (s *seeker) giveUp(ctx context.Context, call *permit.Call) (*lease.Lease, error) {
	known := s.knownFrom(call.Last(), nil)
	outdated := known.verdict == ErrHeld && (call.FollowsFailure() || s.unsure && !call.IsSettled())
	call.Leave()
	if (s.unsure || outdated) && ctx.Err() == nil {
		a, err := s.try(ctx)
		s.q.report.denied(err, &s.request)
		return a, err
	}
	s.unsure = outdated // a call that has lost each free permit to others, in its line too, has met a busy semaphore and no fault
	e := s.ofAll(known.withContext(ctx.Err()))
	if s.attempt == 1 {
		s.reportDenied(e)
	}
	return nil, e
}

// permitNames returns the names of one permit. Callers see the name of the semaphore, and only the key tells the permits apart.
func permitNames(semaphore string, i int, keyspace protocol.Keyspace) lease.Names {
	return lease.Names{semaphore, keyspace.Lock(permit.Name(semaphore, i))}
}
