package redlock

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/agenda"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/lease"
	"github.com/redlock/redlock/internal/node"
	"github.com/redlock/redlock/internal/permit"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters"
	"github.com/redlock/redlock/internal/waiting"
)

// Open creates a pool from addresses or URLs, one for each node. List three or five independent
// servers, or one server with [WithBestEffort]. Share the pool within the process, and close it at
// the end. Open does not connect; to check the nodes at startup, call [Pool.Ready].
//
//	host:port
//	redis://user:password@host:port/db
//	unix://user:password@/path?db=0
//	redis+cluster://user:password@host:port?addr=host2:port&votes=3
//	redis+sentinel://host:port/db?addr=host2:port&master_name=m&password=password
//
// For TLS, write rediss instead of redis. The schemes valkey and valkeys are synonyms for the two.
// The parameter votes sets [WithClusterVotes]; the other parameters are go-redis's. Those that only
// tune the client of another language, such as socket_timeout, are ignored, and for any other the
// error says what to write. Percent-encode passwords. They appear in no error or log.
//
// Open refuses an entry that is neither a URL nor has a port, and a server that is listed twice.
func Open(urls []string, opts ...Option) (*Pool, error) {
	return newPool(urls, parseURLs, opts)
}

// New creates a pool from go-redis clients, one for each node. You still own the clients, and
// [Pool.Close] leaves them open. New does not connect: if something is wrong with a node, the
// error of a failed lock call names it.
//
// The pool opens its own connections, with each client's dialer, TLS, credentials or their
// provider, database, OnConnect and DialTimeout. Locks do not use the client's hooks, limiter,
// retries or other timeouts. The manual lists [every option].
//
// [every option]: https://github.com/redlock/redlock/blob/main/docs/clients.md#options
func New(clients []*redis.Client, opts ...Option) (*Pool, error) {
	universal := make([]redis.UniversalClient, len(clients))
	for i, c := range clients {
		universal[i] = c
	}
	return newPool(universal, target.FromClients, opts)
}

// NewUniversal is like New, but accepts plain, Sentinel and cluster clients in any mix. Each client
// is one node. A Redis Cluster needs version 7, and votes through the current master of one hash
// slot; if the cluster is the only client, see WithClusterVotes. A struct that embeds a client
// counts as that client. Other types, such as a Ring or a mock, are refused.
func NewUniversal(clients []redis.UniversalClient, opts ...Option) (*Pool, error) {
	return newPool(clients, target.FromClients, opts)
}

// A ClientFunc returns the current client of one node. The caller still owns the client. The
// function must be safe for concurrent use, and should return when ctx ends. A pool calls it for
// each new connection, so it should not make a new client each time.
type ClientFunc func(ctx context.Context) (redis.UniversalClient, error)

// NewFunc is like NewUniversal, for a service that replaces its clients, for example with each IAM
// token. You may close a replaced client.
//
// NewFunc calls each function once, and fails unless all return a client within 10 s. Later clients
// must be of the same kind, and for the same address and database. While a function fails, hangs or
// returns any other client, its node keeps its connections, but cannot replace them.
func NewFunc(clients []ClientFunc, opts ...Option) (*Pool, error) {
	return newPool(clients, target.FromFuncs, opts)
}

// NewFailoverClient returns a client for New or NewUniversal that connects to the master named by a
// majority of o's Sentinels, as a redis+sentinel URL does in Open. Prefer it to
// redis.NewFailoverClient, which trusts a single Sentinel, even one that has missed a failover.
//
// List all Sentinels, because the client discovers none. The client uses only the options that a
// pool honours, so it is not meant for other commands. A Dialer must return when its ctx ends.
func NewFailoverClient(o *redis.FailoverOptions) *redis.Client {
	return redis.NewClient(sentinel.Options(cmp.Or(o, new(redis.FailoverOptions))))
}

// parseURLs turns Open's URLs into nodes.
func parseURLs(urls []string, prefix string, votes int) ([]target.Target, error) {
	urls = slices.Clone(urls)
	// Addresses and passwords outlive the call, and the caller may reuse their bytes.
	for i, u := range urls {
		urls[i] = strings.Clone(u)
	}
	nodes, err := target.ParseURLs(urls)
	if err != nil {
		return nil, err
	}
	return target.FromURLs(nodes, prefix, votes)
}

// newPool starts a pool of the nodes that nodesOf makes of a list of URLs or clients. The exported
// constructors must call newPool directly, because it finds their caller's source line by stack
// depth.
func newPool[L any](list L, nodesOf func(list L, prefix string, votes int) ([]target.Target, error), opts []Option) (*Pool, error) {
	o, err := newPoolOptions(opts)
	if err != nil {
		return nil, err
	}
	nodes, err := nodesOf(list, o.prefix, o.votes)
	if err != nil {
		return nil, usageError("%w", err)
	}
	p, err := startChecked(nodes, o)
	if err == nil {
		p.register(nodes, reason.Caller(1))
	}
	return p, err
}

var errNoNodes = usageError("no nodes: give at least one, better five, independent Redis servers")

// startChecked starts a pool, unless one with these options cannot have these nodes.
func startChecked(nodes []target.Target, o *poolOptions) (*Pool, error) {
	need, err := o.quorum.of(len(nodes))
	switch {
	case len(nodes) == 0:
		return nil, errNoNodes
	case o.lock.polls() && slices.ContainsFunc(nodes, func(t target.Target) bool { return t.Slot.InCluster() }):
		return nil, errPollingOnCluster
	case o.mode == voters.BestEffort && slices.ContainsFunc(nodes, func(t target.Target) bool { return t.Slot.Index > 0 }):
		// Without a restart guard, the servers do not record the clients' settings, so clients with
		// different numbers of votes would go unnoticed, and not exclude each other.
		return nil, usageError("with WithBestEffort or WithRestartGuard(0) a cluster has one vote: leave out votes= in its URL (or, in Go, WithClusterVotes)")
	case err != nil:
		return nil, err
	}
	return start(nodes, o, need, o.clock), nil
}

// start builds a pool and starts its goroutines. Close ends them and waits.
func start(nodes []target.Target, o *poolOptions, need int, c clock.Clock) *Pool {
	events := newEvents(o.observer, o.logger, o.silent)
	p := &Pool{opts: o, need: need, timeout: o.nodeTimeout, clock: c, settings: &settingsCache{defaults: o.defaults}, life: newLifecycle(),
		report: &reporter{events: events, nodes: len(nodes), need: need, clock: c}}
	p.watchdog = &watchdog{pool: p, locks: agenda.New[*lease.Acquisition](c), stop: make(chan struct{})}
	p.leading, p.resign = context.WithCancel(context.Background())

	// 1. Build the components, in dependency order.
	keys := protocol.Keyspace(o.prefix)
	p.voters = voters.New(voters.Options{Nodes: target.Names(nodes), Slots: target.Slots(nodes), UnderSentinel: target.UnderSentinel(nodes), Keys: keys, Need: need,
		Guard: o.guard, GuardAssumed: o.assumed, Failover: o.failover, EvictionAllowed: o.evicting, BaseTimeout: o.baseTimeout,
		ReplyTimeout: o.nodeTimeout, Drift: o.drift, Clock: c, Pool: votersPool{p}})
	p.nodes = node.NewSet(nodes, p.voters, events)
	p.explain = explainer{nodes: p.nodes, voters: p.voters, need: need, clock: c}
	p.env = &lease.Env{N: len(nodes), K: need, NodeTimeout: o.nodeTimeout, BaseTimeout: o.baseTimeout,
		Failover: o.failover, Drift: o.drift, Keys: keys, Polls: o.lock.polls(), OnlyBridges: len(nodes) == 1 && o.mode == voters.Guarded && o.failover > 0,
		ForgetsHolds: len(nodes) == 1 && o.mode == voters.BestEffort, Clock: c, Wall: time.Now, Voters: p.voters, Servers: p.nodes, Fences: p.nodes.Fences, Handles: &p.life.InUse, LossError: p.explain.loss}
	p.lines = waiting.New(waiting.Options{Nodes: p.nodes, N: len(nodes), K: need, Keyspace: keys, MaxWaiters: o.maxWaiters, Clock: c,
		Label: o.lock.who(), Polls: o.lock.polls()})
	p.semaphores = permit.New(p.nodes, p.lines, p.life.Stopping())

	// 2. Start the goroutines.
	for _, n := range p.nodes.All {
		p.goroutines.Go(func() error { n.Run(); return nil })
	}
	p.goroutines.Go(func() error { p.watchdog.run(); return nil })
	if events != nil {
		go events.run() // events.close ends it
	}
	for _, advice := range o.advice(nodes, need) {
		events.emit(evWarning, Event{Nodes: len(nodes), Need: need, Err: reason.Advice{Err: advice}})
	}
	return p
}

// votersPool implements voters.Pool: through it, the component that knows which nodes may vote
// calls back into the pool.
type votersPool struct{ pool *Pool }

func (h votersPool) Wake() { h.pool.nodes.Wake() }

func (h votersPool) IsIdle() bool {
	return h.pool.nodes.IsUnused() && h.pool.report.counters.waiting.Load() == 0 && h.pool.env.Held() == 0
}

func (h votersPool) BeganToWait(i int) { h.pool.watchdog.renewToBridge(i) }

// ClockMissed is called when the nodes' clocks show that the local clock was wrong. It advances
// that clock by the time for which it stood still, if any, and ends the locks that have expired
// meanwhile.
func (h votersPool) ClockMissed(missed time.Duration) {
	for _, n := range h.pool.nodes.All {
		n.PutForward(missed)
	}
	h.pool.clock.Correct(missed)
	h.pool.watchdog.recheck()
}

// Report passes news about a node's vote or a clock on to the logger and the observer.
func (h votersPool) Report(e voters.Event) {
	kinds := [...]eventKind{voters.VoteLost: evVoteLost, voters.VoteAwaited: evVoteAwaited, voters.VoteBack: evVoteBack,
		voters.ClockWrong: evClockStepped, voters.Advice: evWarning}
	h.pool.report.events.emit(kinds[e.Kind], Event{Node: e.Node, Err: e.Why})
}

// The process-wide state of register, by keyspace (key prefix and nodes).
var (
	firstMadeAt     sync.Map // the source line that made the first pool, until that pool is closed
	warnedOfSeveral sync.Map // set once register has warned
)

// register warns if the process has another open pool with the same nodes and key prefix. It warns
// only once, because a program that makes a pool for each message makes thousands.
func (p *Pool) register(nodes []target.Target, at reason.CallSite) {
	var servers []string
	for _, t := range nodes {
		servers = append(servers, t.Identity)
	}
	slices.Sort(servers)
	keyspace := p.opts.prefix + "\n" + strings.Join(servers, "\n")
	first, found := firstMadeAt.LoadOrStore(keyspace, at)
	if !found {
		p.keyspace = keyspace
		return
	}
	if _, warned := warnedOfSeveral.LoadOrStore(keyspace, true); !warned {
		p.report.events.emit(evWarning, Event{Err: usageError("the pool made at %s has the same nodes and key prefix as one made at %s, which is not "+
			"closed: make one for the process, and share it", at, first)})
	}
}
