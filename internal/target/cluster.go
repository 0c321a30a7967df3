package target

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/goredis"
	"github.com/redlock/redlock/internal/node/dial"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
)

// A ClusterClient is only a description. Its own idea of the topology may be a minute old, and it
// follows redirections.

// ofCluster returns a cluster as one entry of a list, without its slots.
func ofCluster(o *redis.ClusterOptions) (Target, error) {
	each := &serverOptions{cluster: o}
	if o.ClusterSlots != nil {
		shared, finder := sharedOptions(o, sentinel.FailoverAddr), &dial.Finder{Addr: rescuedMaster(o), Options: each.get}
		shared.Dialer = dialFound(finder.Options, finder.Addr)
		return Target{Route: dial.Route{Options: withDefaults(&shared), Finder: finder}}, nil
	}
	if len(o.Addrs) == 0 {
		return Target{}, reason.Text("the cluster has no Addrs: give at least one of its servers")
	}
	seeds := reason.SafeAddrs(o.Addrs, o.Dialer != nil)
	shared := sharedOptions(o, seeds[0])
	t := Target{Route: dial.Route{Options: withDefaults(&shared)}}
	t.Cluster = &cluster.Description{Seeds: seeds, Options: each.get, DialTimeout: t.Options.DialTimeout}
	return t, nil
}

// slotsOf returns the nodes of a cluster.
func slotsOf(t Target, prefix string, votes int) (all []Target) {
	const patience = 250 * time.Millisecond
	for vote := range votes {
		t.Cluster.Slots = append(t.Cluster.Slots, protocol.SlotOf(protocol.Keyspace(prefix), vote, votes).Number)
	}
	masters := dial.NewCluster(t.Route, clock.New(), patience)
	for vote := range votes {
		slot, o := protocol.SlotOf(protocol.Keyspace(prefix), vote, votes), *t.Options
		o.Addr += " slot " + strconv.Itoa(slot.Number)
		o.Dialer = dialFound(t.Cluster.Options, func(ctx context.Context) (string, error) {
			at, err := masters.Locate(ctx, slot.Number, cluster.Query{})
			return at.Addr, err
		})
		one := t
		one.Options, one.Slot = &o, slot
		all = append(all, one)
	}
	return all
}

// dialFound returns a dialer that asks for the address each time.
func dialFound(options func(addr string) *redis.Options, find func(context.Context) (string, error)) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		addr, err := find(ctx)
		if err != nil {
			return nil, err
		}
		o := options(addr)
		return o.Dialer(ctx, o.Network, o.Addr)
	}
}

// rescuedMaster returns soleMaster in a form that a frozen Sentinel does not block for good.
func rescuedMaster(o *redis.ClusterOptions) func(context.Context) (string, error) {
	rescue := sentinel.NewRescue(o.DialTimeout, o.ReadTimeout)
	return func(ctx context.Context) (addr string, err error) {
		err = rescue.Call(ctx, func(ctx context.Context) (err error) {
			addr, err = soleMaster(ctx, o)
			return err
		}, func(ctx context.Context) { _, _ = o.ClusterSlots(ctx) })
		return addr, err
	}
}

// soleMaster asks the callback of a client such as NewFailoverClusterClient makes. Its master is a
// standalone server, and must have the same keys as for a FailoverClient.
func soleMaster(ctx context.Context, o *redis.ClusterOptions) (addr string, _ error) {
	spans, err := o.ClusterSlots(ctx)
	if err != nil {
		return "", err
	}
	for _, span := range spans {
		if len(span.Nodes) == 0 {
			continue
		}
		if addr = cmp.Or(addr, span.Nodes[0].Addr); addr != span.Nodes[0].Addr {
			return "", reason.Text("its ClusterSlots names several masters: give one server, or Addrs alone. To replace other locks, deploy twice; see docs/migration.md#other-clients-and-habits")
		}
	}
	if addr == "" {
		return "", reason.Text("its ClusterSlots names no master")
	}
	return addr, nil
}

// sharedOptions returns what decides how a ClusterClient connects to a server.
func sharedOptions(o *redis.ClusterOptions, addr string) redis.Options {
	shared := goredis.Connection(o)
	shared.Addr = addr
	return *shared
}

// serverOptions has the options for each server of a cluster. The user's NewClient may change them.
// It is called once for an address, as by go-redis, unless it hangs or panics: it may register
// metrics.
type serverOptions struct {
	cluster *redis.ClusterOptions
	byAddr  sync.Map
}

// serverEntry is one call of NewClient. opts is set before done is closed, unless the call has
// panicked.
type serverEntry struct {
	done chan struct{}
	opts *redis.Options
}

func (s *serverOptions) get(addr string) *redis.Options {
	const hangsAfter = time.Second
	mine := &serverEntry{done: make(chan struct{})}
	defer close(mine.done)
	if earlier, ok := s.byAddr.LoadOrStore(addr, mine); ok {
		select {
		case <-earlier.(*serverEntry).done:
			if opts := earlier.(*serverEntry).opts; opts != nil {
				return opts
			}
		case <-time.After(hangsAfter):
		}
		s.byAddr.Store(addr, mine)
	}
	newClient := s.cluster.NewClient
	if newClient == nil {
		newClient = redis.NewClient
	}
	mine.opts = optionsOf(newClient, sharedOptions(s.cluster, addr))
	return mine.opts
}
