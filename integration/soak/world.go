package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/integration/nemesis"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/redlocktest"
)

const nodeCount = 5

// world holds everything that a soak runs on.
type world struct {
	host    *host
	store   *servers.Server                   // the nemesis never touches it
	looks   map[*servers.Server]*redis.Client // clients whose calls end with their contexts
	nemesis nemesis.World
	members []*member
}

// build starts the servers and puts a network between each client and each node. Three nodes keep an append-only
// file, two their last snapshot. The last three are replicated.
func build(h *host, o options, history *redlocktest.History) (*world, error) {
	w := &world{host: h, looks: map[*servers.Server]*redis.Client{}}
	return w, nemesis.Attempt(func() error {
		w.start(h, o)
		w.connect(h, o, history)
		return nil
	})
}

// connect makes the members, each with a proxy for each node.
func (w *world) connect(h *host, o options, history *redlocktest.History) {
	for i := range o.clients {
		a := assignment{
			Name: clientName(i), Lock: o.lock, Store: w.store.Addr(), Seed: o.seed + uint64(i), TTL: o.ttl, NodeTimeout: o.nodeTimeout,
			Workers: o.workers, Resources: o.resources, Calm: o.faults == "none", Failover: o.failover(),
		}
		if o.holds > 0 {
			a.Holds = (o.holds + int64(o.clients) - 1) / int64(o.clients)
		}
		var links []nemesis.Link
		for node := range nodeCount {
			p := servers.Proxy(h, w.nemesis.Addr(node))
			links = append(links, nemesis.Link{Proxy: p})
			a.Nodes = append(a.Nodes, "redis://"+p.Addr())
		}
		m := newMember(a, o.out, history)
		h.Cleanup(func() { _ = m.end() })
		w.members = append(w.members, m)
		w.nemesis.Links = append(w.nemesis.Links, links)
		w.nemesis.Clients = append(w.nemesis.Clients, m)
	}
}

func (w *world) start(h *host, o options) {
	p := servers.Provider(o.provider)
	with := []servers.Option{servers.WithProvider(p)}
	w.nemesis.Clocks = p == servers.Processes && o.clocks
	if w.nemesis.Clocks {
		with = append(with, servers.WithClock())
	}
	w.nemesis.Keeps = []nemesis.Keeps{nemesis.AOF, nemesis.AOF, nemesis.AOF, nemesis.Snapshot, nemesis.Snapshot}
	w.nemesis.Groups = map[int]*nemesis.Group{}
	persistence := map[nemesis.Keeps]servers.Option{nemesis.AOF: servers.WithAOF(), nemesis.Snapshot: servers.WithRDB()}
	for i, keeps := range w.nemesis.Keeps {
		opts := append(slices.Clone(with), persistence[keeps])
		var members []*servers.Server
		if o.replicas && i >= nodeCount/2 {
			w.nemesis.Groups[i] = nemesis.StartGroup(h, opts...)
			members = w.nemesis.Groups[i].Members
		} else {
			members = append(members, servers.Start(h, 1, opts...).Server(0))
		}
		w.nemesis.Servers = append(w.nemesis.Servers, members[0])
		for _, s := range members {
			c := redis.NewClient(&redis.Options{Addr: s.Addr(), ContextTimeoutEnabled: true, MaxRetries: -1})
			h.Cleanup(func() { _ = c.Close() })
			w.looks[s] = c
		}
	}
	w.store = servers.Start(h, 1, servers.WithProvider(p)).Server(0)
}

// startMembers starts all client processes.
func (w *world) startMembers() error {
	for _, m := range w.members {
		if err := m.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (w *world) tally() (all tally) {
	for _, m := range w.members {
		all = all.plus(m.tally())
	}
	return all
}

// left records the keys that are still on the nodes, except the library's own: its hash stays, and its queues expire.
func (w *world) left(history *redlocktest.History) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for i := range nodeCount {
		s := w.nemesis.Server(i)
		keys, err := s.Client().Keys(ctx, "*").Result()
		if err != nil {
			return fmt.Errorf("looking at %s: %w", nodeName(i), err)
		}
		slices.Sort(keys)
		for _, k := range keys {
			if strings.Contains(k, protocol.Reserved) {
				continue
			}
			token, _ := s.Client().Get(ctx, k).Result()
			ttl, _ := s.Client().PTTL(ctx, k).Result()
			history.Add(redlocktest.Record{
				Kind: redlocktest.Leftover, Node: nodeName(i), Hold: token, Text: fmt.Sprintf("%s for another %v", k, ttl),
			})
		}
	}
	return nil
}
