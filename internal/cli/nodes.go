package cli

import (
	"context"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
)

// How long a plain client waits. For a cluster or Sentinels it has to find the master first. To
// connect, a URL's dial_timeout comes first.
const (
	clientTimeout = time.Second
	searchTimeout = 3 * time.Second
)

// Nodes has a plain client for each node of a list, for requests that do not go through a pool. A
// cluster is a node for each of its votes. A client connects to whichever server is the node's
// master at that time.
type Nodes struct {
	List     NodeList
	Targets  []target.Target // they dial with the clients' timeouts
	ForPools []target.Target // they dial with the timeouts of the URLs, as a service would
	Clients  []*redis.Client
	entries  []target.URL
}

// NewNodes makes the clients. It sends nothing yet.
func NewNodes(list NodeList) (*Nodes, error) {
	entries, err := list.Parse()
	if err != nil {
		return nil, err
	}
	n := &Nodes{List: list, entries: entries}
	if n.ForPools, err = list.targets(entries); err != nil {
		return nil, err
	}
	n.Targets, err = n.TargetsWith(func(given time.Duration, isGroup bool) time.Duration {
		switch {
		case given > 0:
			return given
		case isGroup:
			return searchTimeout
		}
		return clientTimeout
	})
	for i := range n.Targets {
		n.Clients = append(n.Clients, n.NewClient(i))
	}
	return n, err
}

// TargetsWith returns the nodes with other dial timeouts. given is that of the URL, or 0. A group
// is a cluster or a set of Sentinels.
func (n *Nodes) TargetsWith(dialTimeout func(given time.Duration, isGroup bool) time.Duration) ([]target.Target, error) {
	var entries []target.URL
	for _, e := range n.entries {
		switch e = cloneURL(e); {
		case e.Cluster != nil:
			e.Cluster.DialTimeout = dialTimeout(e.Cluster.DialTimeout, true)
		case e.Sentinel != nil:
			e.Sentinel.DialTimeout = dialTimeout(e.Sentinel.DialTimeout, true)
		default:
			e.Server.DialTimeout = dialTimeout(e.Server.DialTimeout, false)
		}
		entries = append(entries, e)
	}
	return n.List.targets(entries)
}

// NewClient returns a new client of node i. It does not retry.
func (n *Nodes) NewClient(i int) *redis.Client { return PlainClient(*n.Targets[i].Options) }

// PlainClient returns a client that does not retry.
func PlainClient(o redis.Options) *redis.Client {
	o.ReadTimeout, o.WriteTimeout, o.PushNotificationProcessor = clientTimeout, clientTimeout, nil
	o.MaxRetries, o.DialerRetries, o.DisableIdentity, o.Protocol = -1, 1, true, 2
	return redis.NewClient(&o)
}

// NewPool makes a pool for the list's prefix.
func (n *Nodes) NewPool(targets []target.Target, opts ...redlock.Option) (*redlock.Pool, error) {
	return hook.Library.NewPool(targets, append(opts, redlock.WithKeyPrefix(n.List.Prefix))...)
}

func (n *Nodes) Len() int { return len(n.Targets) }

// Addr returns the address of a server. For a slot or a master under Sentinels it is only a name.
func (n *Nodes) Addr(i int) string { return n.Targets[i].Options.Addr }

// Names returns the nodes as messages name them.
func (n *Nodes) Names() []string { return target.Names(n.Targets) }

// Entry returns the entry of the list that node i comes from. A cluster with several votes is the
// only entry.
func (n *Nodes) Entry(i int) target.URL { return n.entries[min(i, len(n.entries)-1)] }

// Keys returns the list's keyspace as node i has it.
func (n *Nodes) Keys(i int) protocol.Keyspace {
	return n.Targets[i].Slot.Keys(protocol.Keyspace(n.List.Prefix))
}

// Master returns the IP address and port of the server that node i is on now.
func (n *Nodes) Master(ctx context.Context, i int) (string, error) {
	o := n.Targets[i].Options
	ctx, cancel := context.WithTimeout(ctx, o.DialTimeout)
	defer cancel()
	conn, err := o.Dialer(ctx, o.Network, o.Addr)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.RemoteAddr().String(), nil
}

func (n *Nodes) Close() {
	for _, c := range n.Clients {
		_ = c.Close()
	}
}

// Redact replaces the nodes' passwords in a text: as they are, and as their URLs spell them.
func (n *Nodes) Redact(text string) string { return n.redact(text, passwordInURL()) }

// RedactOutput is Redact for what a user's command has printed, which may be the URLs. It also hides
// a lone word before the @, which many clients take for the password. We never send or show that
// word, so our own messages keep any that equals it.
func (n *Nodes) RedactOutput(text string) string { return n.redact(text, secretInURL()) }

func (n *Nodes) redact(text string, secret *regexp.Regexp) string {
	var secrets []string
	for _, entry := range n.List.URLs {
		for _, found := range secret.FindAllStringSubmatch(target.WithScheme(entry), -1) {
			inLogin, _ := url.PathUnescape(found[1])
			inQuery, _ := url.QueryUnescape(found[2])
			_, recoded, _ := strings.Cut(url.UserPassword("", inLogin).String(), ":")
			secrets = append(secrets, found[1], found[2], inLogin, inQuery, recoded)
		}
	}
	return reason.Hide(text, secrets...)
}

var (
	passwordInURL = lazy.Regexp(`//[^:/?]*:([^/?]*)@|[?&]password=([^&]*)`)
	secretInURL   = lazy.Regexp(`//(?:[^:/?]*:)?([^/?]*)@|[?&]password=([^&]*)`)
)
