package redlock

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/nodeurl"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/redlock/redlock/internal/site"
	"github.com/redlock/redlock/internal/target"
)

var errNoNodes = usageError("no nodes: give at least one, better five, independent Redis servers")

// NewFailoverClient returns a client for New or NewUniversal that leads to the master which a majority of o's Sentinels names, as a
// redis+sentinel URL does in Open. Prefer it to redis.NewFailoverClient, which trusts one Sentinel, even one that has missed a failover.
//
// List all Sentinels: it discovers none. It takes only those options that a pool honours, so it is not meant for other commands. A Dialer
// must return when its ctx ends.
func NewFailoverClient(o *redis.FailoverOptions) *redis.Client {
	return redis.NewClient(sentinel.Options(cmp.Or(o, new(redis.FailoverOptions))))
}

// parseURLs returns the nodes of Open, and adds the warnings about them to o.
func parseURLs(urls []string, o *poolOptions) ([]target.Target, error) {
	nodes, warnings, err := nodeurl.ParseAll(urls)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(urls, func(u string) bool { return !strings.Contains(u, ":") }); i >= 0 { // it may be a misplaced password
		return nil, reason.Format("node %d of %d: it has neither a scheme nor a port: write host:port, or redis://host", i+1, len(urls))
	}
	for _, w := range warnings {
		o.warnings = append(o.warnings, usageError("%w", w))
	}
	return target.FromURLs(nodes, o.prefix, o.votes)
}

// checkNodes returns an error if a pool with these options cannot have these nodes.
func checkNodes(nodes []target.Target, wrong error, o *poolOptions) error {
	switch {
	case wrong != nil:
		return usageError("%w", wrong)
	case len(nodes) == 0:
		return errNoNodes
	case o.lock.polls() && slices.ContainsFunc(nodes, func(t target.Target) bool { return t.Slot.InCluster() }):
		return errPollingOnCluster
	case o.guard == 0 && slices.ContainsFunc(nodes, func(t target.Target) bool { return t.Slot.Vote > 0 }):
		return usageError("with WithBestEffort or WithRestartGuard(0) a cluster has one vote, because clients with different numbers of votes " +
			"would go unnoticed and not exclude each other: leave out WithClusterVotes, or votes= in its URL")
	}
	return nil
}

// The open pools of this process that New and Open have made.
var (
	firstMadeAt     sync.Map // by keyspace: the line of code that made its first pool
	warnedOfSeveral sync.Map // by keyspace
)

// register warns if the process has made another pool for the same keyspace. It warns only once: a program that makes a pool for each
// message makes thousands.
func (p *Pool) register(nodes []target.Target, at site.Line) {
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
		p.quorum.events.emit(evWarning, Event{Err: usageError("the pool made at %s has the same nodes and key prefix as one made at %s, which is not "+
			"closed: make one for the process and share it, which is safe for concurrent use, and close it at the end", at, first)})
	}
}
