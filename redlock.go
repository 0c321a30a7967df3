package redlock

import (
	"context"
	"slices"
	"strings"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"golang.org/x/sync/errgroup"
)

// The algorithm, from top to bottom:
//
//	redlock.go      a call comes in, and gets a handle
//	quorum.go       all nodes are asked; K grants in time make a lock, and anything less is rolled back
//	node.go         how one question reaches each node, and its answers come back
//	clockdrift.go   for how long the grants are valid
//	watchdog.go     the lock is renewed on a majority, or reported lost
//
// These files do the waiting and sending. What the answers mean is decided in internal/lease.

// Limits on what can be locked.
const (
	maxResource  = 64 << 10  // bytes of one name
	maxResources = 1024      // names in one MultiLock
	maxNames     = 256 << 10 // bytes of all of them: a server takes 7 ms for so many, and 500 ms for 16 MiB, in which it answers nobody
)

// Pool locks resources by the votes of N independent Redis nodes. Its methods are safe for concurrent use. Make one Pool for a process with
// New, NewUniversal, NewFunc or Open, share it, and Close it at the end.
type Pool struct {
	opts       *poolOptions // set by start, then read-only, like the fields below
	settings   *settingsCache
	quorum     *quorum
	watchdog   *watchdog
	semaphores *permit.Semaphores
	keyspace   string         // under which register found it first; empty: another pool was there
	goroutines errgroup.Group // one for each node, and the watchdog's

	leading context.Context // ends when Shutdown tells leaders to resign
	resign  context.CancelFunc
}

// Lock waits until the resource is free, and locks it. The pool renews the lock in the background until you call Unlock. ctx and
// WithMaxWait limit only the wait. Calls of one pool are served in the order in which they came; for the order between processes see
// WithFair. WithPolling gives up both orders.
//
// If ctx ends first, Lock returns a *QuorumError. It matches ctx's error, and says who holds the resource, or why that is unknown. Other
// errors are ErrTooManyWaiters, ErrClosed, errors about the arguments, and those of a ctx that already has the lock (see WithNested).
func (p *Pool) Lock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.acquire(ctx, []string{resource}, true, opts)
}

// TryLock takes the resource if it is free, and returns ErrHeld if it is not. That usually takes one round trip. Its other errors are those
// of Lock.
//
// It waits until the earlier calls of this process have been sent, and then for about a node timeout. The first call also waits until enough
// nodes are connected. If they do not answer, that takes as long as the clients' DialTimeout (5 s by default). ctx ends all of that.
//
// If simultaneous calls split the vote, they ask again until one has won: usually for some round trips, at most for four node timeouts
// or, on distant nodes, 60 round trips. If ctx ends before that, the call whose turn it was returns ErrNoQuorum, and the others ErrHeld. To
// keep later calls out after a short job, use WithMinHold.
//
// A server that stalls may apply an attempt after it has timed out. The pool never takes such a key of its own for a holder. Other processes
// cannot tell it from one until the pool has released it, which it does as soon as the server answers again. They may all have been
// refused, so the call that has timed out returns ErrNoQuorum, and not ErrHeld, if its retry finds only waiters in its way.
func (p *Pool) TryLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.acquire(ctx, []string{resource}, false, opts)
}

// RLock waits until it has the resource for reading. Any number of callers may read at the same time, in all processes. While one of them
// does, Lock waits, and while Lock has the resource, RLock waits. Readers that come after a waiting writer wait until it is done. RLock returns
// the same errors as Lock.
//
// A read lock cannot become an exclusive one: unlock it, lock again, and read the data again. Do not call RLock again for the same resource
// while you read: if a writer waits, neither of you goes on, as with sync.RWMutex. If you pass the lock's Context to such a call, you get
// ErrWithin, or the same lock (see WithNested).
//
// Do not change what the read lock protects: two readers may have the same fence. Calls of one pool that wait together share a lock on the
// nodes. They have the same token, and lose the lock together.
func (p *Pool) RLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.acquire(ctx, []string{resource}, true, append(slices.Clip(opts), forReading))
}

// TryRLock is TryLock for a read lock. It returns ErrHeld also if a writer waits. Its other errors are those of TryLock.
func (p *Pool) TryRLock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.acquire(ctx, []string{resource}, false, append(slices.Clip(opts), forReading))
}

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
	return p.acquire(ctx, resources, true, opts)
}

// TryMultiLock is TryLock for all of the resources. Its error names one that was held.
func (p *Pool) TryMultiLock(ctx context.Context, resources []string, opts ...LockOption) (*Lock, error) {
	if err := p.opts.checkSingle(opts); err != nil {
		return nil, err
	}
	return p.acquire(ctx, resources, false, opts)
}

// request is one call for a lock.
type request struct {
	lease.Request
	doubtUntil clock.Mono // see confirmRefusal; 0 if no attempt has lacked answers

	// For events and errors.
	since   clock.Mono      // when the call began
	attempt int             // number of the round that comes next, or that was won, from 1
	holder  *Holder         // who was in the way in the last round; nil if nobody is known
	at      reason.CallSite // the line of code that called; 0: unknown
	waits   bool            // a failed attempt does not end the call
}

func (p *Pool) newRequest(t lease.Settings, names lease.Names) request {
	return request{Request: lease.Request{Settings: p.settings.share(t), Names: names}, since: p.quorum.clock.Mono(), attempt: 1}
}

// acquire checks the arguments. Then it tries to get the lock, or waits for it.
func (p *Pool) acquire(ctx context.Context, resources []string, wait bool, opts []LockOption) (acquired *Lock, err error) {
	if ctx == nil {
		return nil, errNilContext
	}
	t, waits, err := p.opts.settings(opts)
	if err != nil {
		return nil, err
	}
	sorted, err := checkResources(resources)
	if err != nil {
		return nil, err
	}
	if err := checkPermits(&t.Policy, sorted[0]); err != nil {
		return nil, err
	}

	q := p.quorum
	req := p.newRequest(t, lease.NewNames(sorted, q.voters.Keys))
	if !q.life.BeginCall() {
		return q.nestedOrClosed(ctx, &req)
	}
	defer q.life.EndCall()
	defer func() {
		q.report.gaveUp(ctx, &req, err)
		noteInTransaction(ctx, acquired)
	}()
	if p.watchdog.sawDropped.Load() { // not before, as it costs a busy process 2 % of its locks
		req.at = reason.Caller(1)
	}
	switch l, err := q.nested(ctx, &req); {
	case l != nil || err != nil:
		return l, err
	case ctx.Err() != nil:
		return nil, q.explain.noQuorum(req.Resources(), "the ctx had ended before any node was asked").withContext(ctx.Err())
	case !wait || waits.isOver(0):
		return p.tryLock(ctx, &req)
	}
	for {
		l, err := p.awaitLock(ctx, &req, waits)
		over := waits.isOver(q.clock.Mono().Sub(req.since)) // then it may have ended with a try, like any call for a permit
		if err != nil || t.LongLease == 0 && !over && t.Permits <= 1 || !l.discardIfLost() {
			return l, err
		}
		if over {
			return nil, q.explain.noQuorum(req.Resources(), lostAtOnce)
		}
	}
}

const lostAtOnce = "the lock was granted, but lost before the call could return it"

// tryLock returns a handle if the resource is free.
func (p *Pool) tryLock(ctx context.Context, req *request) (*Lock, error) {
	q := p.quorum
	a, err := p.tryAny(ctx, req)
	if err != nil {
		q.report.denied(err, req)
		return nil, q.confirmRefusal(req, err)
	}
	l := p.newHandle(ctx, a, req)
	if (req.LongLease > 0 || req.attempt > 1) && l.discardIfLost() {
		return nil, q.explain.noQuorum(req.Resources(), lostAtOnce)
	}
	return l, nil
}

// awaitLock waits for the call's turn, and returns its handle.
func (p *Pool) awaitLock(ctx context.Context, t *request, waits patience) (*Lock, error) {
	q := p.quorum
	caller := &waiter{request: *t, q: q, ctx: ctx, patience: waits}
	caller.waits = true
	q.report.counters.waiting.Add(1)
	a, err := p.awaitAny(ctx, caller)
	q.report.counters.waiting.Add(-1)
	if l := caller.shared; l != nil { // it has a part in another call's lock
		q.report.acquired(l, &caller.request)
		return l, nil
	}
	if err != nil {
		return nil, q.confirmRefusal(&caller.request, err)
	}
	l := p.newHandle(ctx, a, &caller.request)
	if t.Kind == lease.Shared {
		caller.Won(a) // not before: others share a lock that has a handle
	}
	return l, nil
}

// newHandle makes the handle of a lease that was just won, and has the watchdog keep it.
func (p *Pool) newHandle(ctx context.Context, a *lease.Lease, req *request) *Lock {
	q := p.quorum
	l := &Lock{q: q, ctx: ctx}
	l.handle.Open(a, req.at)
	q.report.acquired(l, req) // before the watchdog can tell how the lock ended
	q.watch(a)
	q.report.margin(a)     // the votes may all have come before there was a lock to speak of
	if req.LongLease > 0 { // only now: an attempt that fails must leave no long keys, and give none back to a handoff
		if err := q.awaitRenewal(ctx, q.ask(a.Renewal(lease.ToKeep)), q.life.Stopping()); err != nil {
			a.PlanRetry()
			q.schedule(a)
		}
	}
	return l
}

// discardIfLost unlocks a new handle that is lost already, and returns whether it did. It is for calls that take time after the vote: for
// the second round of a long lease, or for the losers of a split vote.
func (l *Lock) discardIfLost() bool {
	lost := l.state().Lost != nil
	if lost {
		_ = l.Unlock(l.ctx)
	}
	return lost
}

// checkResources returns a sorted copy without duplicates.
func checkResources(resources []string) ([]string, error) {
	if len(resources) == 0 {
		return nil, usageError("no resources: name at least one")
	}
	if len(resources) > maxResources {
		return nil, usageError("%d resources: at most %d can be locked together", len(resources), maxResources)
	}
	size := 0
	for _, r := range resources {
		size += len(r)
		switch {
		case r == "":
			return nil, usageError("a resource's name is empty")
		case len(r) > maxResource:
			return nil, usageError("resource %s: at most %d bytes; use a hash of the name", reason.Quote(r), maxResource)
		case strings.HasPrefix(r, protocol.Reserved):
			return nil, usageError("resource %s: names that begin with %q are this library's own", reason.Quote(r), protocol.Reserved)
		}
	}
	if size > maxNames {
		return nil, usageError("%d resources with names of %d bytes together: at most %d, or they would keep the nodes from everybody else; use a hash of each name",
			len(resources), size, maxNames)
	}
	sorted := append(make([]string, 0, 2*len(resources)), resources...) // with room for NewNames
	slices.Sort(sorted)
	return slices.Compact(sorted), nil
}
