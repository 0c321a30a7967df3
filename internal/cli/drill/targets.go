package drill

import (
	"context"
	"net"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/nodeurl"
	"github.com/redlock/redlock/internal/target"
)

// targetsOf returns the entries of a list, and their nodes in a keyspace whose Nodes it ignores. A cluster's slots depend on the key
// prefix, and a drill's prefix on the number of nodes, so it counts them first.
func targetsOf(list cli.NodeList, space keyspace) ([]nodeurl.Node, []target.Target, error) {
	entries, err := list.Parse()
	if err != nil {
		return nil, nil, err
	}
	space.Nodes = 0
	for _, e := range entries {
		space.Nodes += max(1, e.Votes)
	}
	targets, err := target.FromURLs(entries, string(space.keys()), 0)
	if err != nil {
		return nil, nil, cli.ExitWith(cli.ExitUsage, err)
	}
	return entries, targets, nil
}

// openPool makes a pool whose connections have no faults.
func openPool(list cli.NodeList, space keyspace, opts ...redlock.Option) (*redlock.Pool, error) {
	_, targets, err := targetsOf(list, space)
	if err != nil {
		return nil, err
	}
	return redlock.NewUniversal(target.AsClients(targets), append(space.options(), opts...)...)
}

// behind returns t with its connections behind a link. A slot also looks for its master through its own link, so a fault stays with one
// node, even if slots share a master or move.
func behind(l *link, t target.Target) target.Target {
	through := func(direct *redis.Options) *redis.Options {
		o := *direct
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			server, err := direct.Dialer(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return l.Intercept(server)
		}
		return &o
	}
	t.Options = through(t.Options)
	if direct := t.Cluster; direct != nil {
		t.Cluster = &cluster.Description{Seeds: direct.Seeds, Options: func(addr string) *redis.Options { return through(direct.Options(addr)) }}
	}
	return t
}

// printSharing says so if slots share a master, because the drill's faults of one node are then milder than real ones.
func printSharing(line *timeline, nodes nodeSet) {
	if nodes.servers() < nodes.Len() {
		line.text(plain, "The drill's %d slots are on only %d of the masters, so one real failure can take several votes. Your own locks have",
			nodes.Len(), nodes.servers())
		line.text(plain, "other slots: redlock doctor checks those.")
	}
}
