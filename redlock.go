package redlock

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
	"golang.org/x/sync/errgroup"
)

// Limits on what can be locked.
const (
	maxResource  = 64 << 10  // bytes of one name
	maxResources = 1024      // names in one MultiLock
	maxNames     = 256 << 10 // bytes of all of them: a server takes 7 ms for so many, and 500 ms for 16 MiB, in which it answers nobody
)

// Pool locks resources by the votes of N independent Redis nodes. Its methods are safe for concurrent use. Make one Pool for a process with
// New, NewUniversal, NewFunc or Open, share it, and Close it at the end.
type Pool struct {
	opts       *poolOptions // set by New, then read-only, like the fields below
	settings   *settingsCache
	quorum     *quorum
	semaphores *permit.Semaphores
	keyspace   string         // under which register found it first; empty: another pool was there
	goroutines errgroup.Group // one goroutine per node, the watchdog's

	leading context.Context // ends when Shutdown tells leaders to resign
	resign  context.CancelFunc

	mu      sync.Mutex // guards stopped, and that no call begins after it is set
	stopped bool
	calls   sync.WaitGroup // acquiring calls under way

	closed atomic.Bool   // Close was called
	ended  chan struct{} // closed when Close is done
}

// New makes a pool from clients that the caller still owns. The pool makes its own connections, in the same way as the client: with its
// dialer, TLS, credentials or their provider, database, OnConnect and DialTimeout. Locks do not use the client's hooks, limiter, retries
// and other timeouts; docs/clients.md lists every option. New sends nothing: if something is wrong with a node, each acquire returns an
// error that names it.
func New(clients []*redis.Client, opts ...Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	universal := make([]redis.UniversalClient, len(clients))
	for i, c := range clients {
		universal[i] = c
	}
	nodes, err := target.FromClients(universal, o.prefix, o.votes)
	return newPool(nodes, err, o)
}

// NewUniversal is New for plain, Sentinel and cluster clients, in any mix. Each is one node. A Redis Cluster needs version 7, and votes
// by one hash slot that follows its master; if it is the only client, see WithClusterVotes. A struct that embeds a client counts as that
// client. Others, such as a Ring or a mock, are refused.
func NewUniversal(clients []redis.UniversalClient, opts ...Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	nodes, err := target.FromClients(clients, o.prefix, o.votes)
	return newPool(nodes, err, o)
}

// A ClientFunc returns the current client of one node, which the caller still owns. It must be safe for concurrent use, and should
// return when ctx ends. A pool calls it for each new connection, so it should not make a new client each time.
type ClientFunc func(ctx context.Context) (redis.UniversalClient, error)

// NewFunc is NewUniversal for a service that replaces its clients, for example with each IAM token. A replaced client may be closed.
//
// NewFunc calls each function once, and fails unless all return a client within 10 s. Later clients must be of the same kind, and for the
// same address and database. While a function fails, hangs or returns any other client, its node keeps its connections, but cannot replace them.
func NewFunc(clients []ClientFunc, opts ...Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	nodes, err := target.FromFuncs(clients, o.prefix, o.votes)
	return newPool(nodes, err, o)
}

// Open makes a pool from URLs, one for each node. It sends nothing.
//
//	host:port
//	redis://user:password@host:port/db
//	unix://user:password@/path?db=0
//	redis+cluster://user:password@host:port?addr=host2:port&votes=3
//	redis+sentinel://host:port/db?addr=host2:port&master_name=m&password=password
//
// rediss means TLS, and valkey and valkeys may replace redis and rediss. votes is WithClusterVotes. Other query parameters are those of
// go-redis. A password is percent-encoded. No error or log shows it.
func Open(urls []string, opts ...Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	nodes, err := parseURLs(urls, o)
	return newPool(nodes, err, o)
}

// newPool must be called directly by New, NewUniversal, NewFunc and Open. wrong is their error about the nodes, if any.
func newPool(nodes []target.Target, wrong error, o *poolOptions) (*Pool, error) {
	if err := checkNodes(nodes, wrong, o); err != nil {
		return nil, err
	}
	need, err := o.quorum.of(len(nodes))
	if err != nil {
		return nil, err
	}
	p := start(nodes, o, need, clock.New())
	p.register(nodes, site.Caller(1))
	return p, nil
}

// start builds a pool and starts its goroutines. Close ends them and waits.
func start(nodes []target.Target, o *poolOptions, need int, c clock.Clock) *Pool {
	q := &quorum{need: need, majority: majorityOf(len(nodes)), timeout: o.nodeTimeout, clock: c, closing: make(chan struct{}),
		stopping: make(chan struct{}), inUse: newUseCount(), events: newEvents(o.observer, o.logger, o.silent)}
	q.voters = voters.New(voters.Options{Nodes: target.Names(nodes), Slots: target.Slots(nodes), Keys: protocol.Keyspace(o.prefix), Need: need,
		Guard: o.guard, GuardAssumed: o.assumed, Failover: o.failover, EvictionAllowed: o.evicting, Timeout: o.nodeTimeout,
		Drift: o.drift, Clock: c, Pool: poolHost{q}})
	var cluster *node.Cluster
	for i, t := range nodes {
		n := node.New(i, t.Route, q.voters, q.events)
		if t.Cluster != nil {
			if i == 0 || t.Cluster != nodes[i-1].Cluster { // a cluster's slots are neighbours
				cluster = node.NewCluster(t.Route, c, o.nodeTimeout)
			}
			n.FollowSlot(cluster)
		}
		q.nodes = append(q.nodes, n)
		q.connectTimeout = max(q.connectTimeout, n.DialTimeout())
	}
	for _, n := range q.nodes {
		q.fences.Clocks = append(q.fences.Clocks, n)
	}
	node.KeepAbreast(q.nodes)
	q.watchdog = newWatchdog(q)
	p := &Pool{opts: o, settings: &settingsCache{defaults: o.defaults}, quorum: q, ended: make(chan struct{})}
	p.leading, p.resign = context.WithCancel(context.Background())
	q.lines = waiting.New(waiting.Options{Nodes: q, N: len(q.nodes), K: need, Keyspace: q.voters.Keys, Most: o.maxWaiters, Clock: c,
		Label: o.lock.who(), Polls: o.lock.polls()})
	p.semaphores = permit.New(q, q.lines, q.stopping)
	for _, n := range q.nodes {
		p.goroutines.Go(func() error { n.Run(); return nil })
	}
	p.goroutines.Go(func() error { p.quorum.watchdog.run(); return nil })
	if q.events != nil {
		go q.events.run() // events.close ends it
	}
	for _, advice := range o.advice(nodes, need) {
		q.events.emit(evWarning, Event{Nodes: len(nodes), Need: need, Err: advice})
	}
	return p
}

// Lock waits until it has the resource, ctx ends, or the pool closes. Calls of one pool are served in the order in which they came; for the
// order between processes see WithFair. WithPolling gives up both orders. If ctx ends first, Lock returns a *QuorumError. It matches ctx's
// error, and says who holds the resource, or why that is unknown. WithMaxWait limits the wait without a ctx. Other errors are
// ErrTooManyWaiters, ErrClosed, and errors about the arguments.
func (p *Pool) Lock(ctx context.Context, resource string, opts ...LockOption) (*Lock, error) {
	return p.acquire(ctx, []string{resource}, true, opts)
}

// TryLock does not wait for a holder. It waits until the calls of this process that came before it have been sent, and then for about a
// node timeout. The first call also waits until enough nodes are connected. If they do not answer, that takes as long as the clients'
// DialTimeout (5 s by default). ctx ends all of that. TryLock returns the same errors as Lock.
//
// If simultaneous calls split the vote, they ask again until one has won: usually for some round trips, at most for four node timeouts
// or, on distant nodes, 60 round trips.
// If ctx ends before that, the call whose turn it was returns ErrNoQuorum, and the others ErrHeld. To keep later calls out after a short
// job, use WithMinHold.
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
// of the resources is held, other calls can take the rest. If they are busy in turn for more than a second, the call reserves the free ones
// for a limited time, so that it gets its turn; see docs/waiting.md. If a majority of nodes loses one of the resources, the whole
// lock is lost.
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

// Do waits for the resource and runs fn under its lock. It unlocks when fn returns or panics.
//
// fn's ctx ends when the lock is lost, and by default also when the caller's ctx ends. A write that is cancelled may still land, and then
// does so after the unlock. So for work that moves money, use WithRunToCompletion, or package fencesql; best both. WithMaxWait limits the
// wait alone.
//
// Shutdown lets fn finish. Close ends fn's ctx and the renewals: others stay out until the lock's deadline, and it is a loss if fn returns
// later. If fn goes on for a TTL after its ctx has ended, the pool sends a warning.
//
// If the error matches ErrHeld, ErrNoQuorum, ErrTooManyWaiters or ErrClosed, or is a *QuorumError, fn did not run. The same is true of
// errors about the arguments. Any other error is fn's own. It is joined with a *LostError if the lock was lost before fn returned. If fn's
// own error matches one of those above, because fn wanted another lock, Do keeps its text and all its other matches, but not these. A
// release that too few nodes have confirmed is no error: it goes on in the background, and the event "released" tells of it.
//
// A *LostError may also come before fn has run, for example if ctx has a lost lock on the resource. While the lock has other handles,
// Do sends no release, and so misses a loss since the last renewal unless fn ends with Lock.Extend.
func (p *Pool) Do(ctx context.Context, resource string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := p.Lock(ctx, resource, opts...)
	if err != nil {
		return err
	}
	return p.runUnder(ctx, l, fn, opts)
}

// MultiDo is Do for all of the resources, which it takes together as MultiLock does.
func (p *Pool) MultiDo(ctx context.Context, resources []string, fn func(ctx context.Context) error, opts ...LockOption) error {
	l, err := p.MultiLock(ctx, resources, opts...)
	if err != nil {
		return err
	}
	return p.runUnder(ctx, l, fn, opts)
}

// runUnder runs the function of Do or MultiDo, and unlocks.
func (p *Pool) runUnder(ctx context.Context, l *Lock, fn func(ctx context.Context) error, opts []LockOption) error {
	if p.opts.runsToCompletion(opts) {
		return l.runToCompletion(ctx, fn)
	}
	return l.runForCaller(ctx, fn)
}

// acquire checks the arguments. Then it tries to get the lock, or waits for it.
func (p *Pool) acquire(ctx context.Context, resources []string, wait bool, opts []LockOption) (_ *Lock, err error) {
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
	if err := t.checkPermits(sorted[0]); err != nil {
		return nil, err
	}
	q := p.quorum
	req := request{settings: p.settings.share(t), names: newNames(sorted, q.voters.Keys), since: q.clock.Mono(), attempt: 1}
	if !p.beginCall() {
		return q.nestedOrClosed(ctx, &req)
	}
	defer p.calls.Done()
	defer func() { q.reportGaveUp(ctx, &req, err) }()
	if q.watchdog.dropped.Load() { // not before, as it costs a busy process 2 % of its locks
		req.at = site.Caller(1)
	}
	if l, err := q.nested(ctx, &req); l != nil || err != nil {
		return l, err
	}
	if ctx.Err() != nil {
		return nil, &QuorumError{Op: protocol.Acquire.String(), Resources: slices.Clone(req.resources()), Need: q.need,
			verdict: ErrNoQuorum, ctxErr: ctx.Err(), note: "the ctx had ended before any node was asked"}
	}
	if !wait || waits.isOver(0) {
		a, err := p.tryAny(ctx, &req)
		if err != nil {
			q.reportDenied(err, &req)
			return nil, err
		}
		l := p.newHandle(ctx, a, &req)
		if (t.longLease > 0 || req.attempt > 1) && l.discardIfLost() {
			return nil, q.lostAtOnce(&req)
		}
		return l, nil
	}
	for {
		l, err := p.awaitLock(ctx, &req, waits)
		over := waits.isOver(q.clock.Mono().Sub(req.since)) // then it may have ended with a try, like any call for a permit
		if err != nil || t.longLease == 0 && !over && t.permits <= 1 || !l.discardIfLost() {
			return l, err
		}
		if over {
			return nil, q.lostAtOnce(&req)
		}
	}
}

// lostAtOnce returns the error of a call that has discarded its lock.
func (q *quorum) lostAtOnce(req *request) error {
	return &QuorumError{Op: protocol.Acquire.String(), Resources: slices.Clone(req.resources()), Need: q.need,
		verdict: ErrNoQuorum, note: "the lock was granted, but lost before the call could return it"}
}

// awaitLock waits for the call's turn, and returns its handle.
func (p *Pool) awaitLock(ctx context.Context, t *request, waits patience) (*Lock, error) {
	q := p.quorum
	caller := &waiter{request: *t, q: q, ctx: ctx, patience: waits}
	q.counters.waiting.Add(1)
	a, err := p.awaitAny(ctx, caller)
	q.counters.waiting.Add(-1)
	if l := caller.shared; l != nil { // it has a part in another call's lock
		q.reportAcquired(l, &caller.request)
		return l, nil
	}
	if err != nil {
		return nil, err
	}
	l := p.newHandle(ctx, a, &caller.request)
	if t.kind == shared {
		caller.Won(a) // not before: others share a lock that has a handle
	}
	return l, nil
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
	sorted := append(make([]string, 0, 2*len(resources)), resources...) // with room for newNames
	slices.Sort(sorted)
	return slices.Compact(sorted), nil
}
