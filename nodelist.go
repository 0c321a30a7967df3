package redlock

import (
	"net/url"
	"strconv"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/site"
)

var errNoNodes = usageError("no nodes: give at least one, better five, independent Redis servers")

// nodeSettings returns the settings of the clients, and an error if they cannot be independent nodes.
func nodeSettings(clients []*redis.Client) ([]*redis.Options, error) {
	var all []*redis.Options
	for i, c := range clients {
		if c == nil {
			return nil, usageError("client %d of %d is nil", i+1, len(clients))
		}
		o := c.Options()
		for j := range all {
			if clients[j] == c {
				return nil, usageError("clients %d and %d are the same: one server must not vote twice", j+1, i+1)
			}
		}
		all = append(all, o)
	}
	return all, nil
}

// parseURL parses a node's URL. Its errors never quote the URL: the part that does not parse may be the password.
func parseURL(s string) (*redis.Options, error) {
	u, err := url.Parse(s)
	if err != nil {
		return nil, reason.Text("its URL does not parse; write redis://user:password@host:port/db, with every special character of the password percent-encoded")
	}
	switch u.Scheme {
	case "redis", "rediss", "unix":
	default:
		return nil, reason.Text("its URL must start with redis://, rediss:// or unix://")
	}
	if u.Fragment != "" {
		return nil, reason.Text("its URL has a #; in a password write it as %23")
	}
	o, err := redis.ParseURL(s)
	if err == nil {
		return o, nil
	}
	switch {
	case u.Scheme == "unix":
		return nil, reason.Text("its URL does not fit unix://user:password@/path/to/redis.sock?db=0")
	case strings.Trim(u.Path, "/") != "" && !digits(strings.Trim(u.Path, "/")):
		return nil, reason.Text("its URL must end in a database number, as in redis://host:port/0")
	}
	return nil, reason.Text("its URL has a query parameter that go-redis does not know or cannot read")
}

func digits(s string) bool {
	return strings.Trim(s, "0123456789") == ""
}

// nodeNames returns the nodes' addresses. Clients of Sentinels and tunnels may share one, so it adds a number to these.
func nodeNames(nodes []*redis.Options) (names []string) {
	count := map[string]int{}
	for _, settings := range nodes {
		count[settings.Addr]++
	}
	for i, settings := range nodes {
		name := settings.Addr
		if count[name] > 1 {
			name += " (client " + strconv.Itoa(i+1) + ")"
		}
		names = append(names, name)
	}
	return names
}

// The open pools of this process that New and Open have made.
var (
	firstMadeAt     sync.Map // by keyspace: the line of code that made its first pool
	warnedOfSeveral sync.Map // by keyspace
)

// register warns if the process has made another pool for the same keyspace. It warns only once: a program that makes a pool for each
// message makes thousands.
func (p *Pool) register(keyspace string, at site.Line) {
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
