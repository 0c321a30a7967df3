package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/reason"
)

// A readiness probe knows its own server, but a list has only the way to a cluster or to Sentinels.
// This file finds the nodes that such a server stands for: those of its master. A replica that was
// ready before its shard votes would let a rolling restart go on to the next shard too early.

// member is a server of a cluster, or a master or replica under Sentinels.
type member struct {
	addrs []string // by IP address and, if it announces one, by name
	node  int      // its Sentinels' node, or the first one of its cluster
}

// nodesOfServer returns the nodes that a server waits for: none if its shard has no slot that
// votes. It connects only to servers that a group names, so a misspelt name gets no password. An
// ExitError says that no group has such a server.
func nodesOfServer(ctx context.Context, nodes *cli.Nodes, name string) ([]int, error) {
	// 1. Ask each group for its servers.
	var members []member
	var silent, absent error
	for i, t := range nodes.Targets {
		var found []member
		var err error
		switch {
		case t.Cluster != nil && t.Slot.Index == 0:
			found, err = clusterMembers(ctx, nodes, i)
		case nodes.Entry(i).Sentinel != nil:
			found, err = replicationMembers(ctx, nodes, i)
			absent = errors.New("--node is no master that the Sentinels name, and no replica that is connected to one")
		}
		if members = append(members, found...); err != nil {
			silent = fmt.Errorf("node %s cannot be asked for its servers: %w", t.Name, err)
		}
	}

	// 2. Find ours among them.
	var known []string
	for _, m := range members {
		known = append(known, m.addrs[len(m.addrs)-1])
	}
	switch fits := matchMembers(ctx, members, name); {
	case len(fits) > 1:
		return nil, cli.Usagef("--node fits %d servers: give one of %s", len(fits), strings.Join(known, ", "))
	case len(fits) == 0:
		return nil, cmp.Or(silent, absent, cli.Usagef("--node is not in the list of nodes, and no server of a cluster: give one of %s",
			strings.Join(append(known, nodes.Names()...), ", ")))
	case nodes.Targets[fits[0].node].Cluster == nil:
		return []int{fits[0].node}, nil
	default:
		return slotsOfShard(ctx, nodes, fits[0])
	}
}

// matchMembers finds servers by a name that they announce, or else by what the name resolves to.
func matchMembers(ctx context.Context, members []member, name string) (fits []member) {
	match := func(name string) {
		var addrs []string
		var owners []int
		for i, m := range members {
			addrs, owners = append(addrs, m.addrs...), append(owners, slices.Repeat([]int{i}, len(m.addrs))...)
		}
		for _, at := range cli.MatchAddress(addrs, name) {
			if m := members[owners[at]]; !slices.ContainsFunc(fits, func(other member) bool { return other.addrs[0] == m.addrs[0] }) {
				fits = append(fits, m)
			}
		}
	}
	if match(name); len(fits) == 0 && len(members) > 0 {
		for _, addr := range cli.Resolve(ctx, name) {
			match(addr)
		}
	}
	return fits
}

// clusterMembers returns the servers that a seed of node i knows.
func clusterMembers(ctx context.Context, nodes *cli.Nodes, i int) (all []member, err error) {
	c := nodes.Targets[i].Cluster
	text, err := askAny(ctx, c, c.Seeds)
	for _, r := range parseRows(text) {
		all = append(all, member{r.addrs, i})
	}
	return all, err
}

// slotsOfShard asks a server for its master's slots.
func slotsOfShard(ctx context.Context, nodes *cli.Nodes, m member) (wanted []int, err error) {
	c := nodes.Targets[m.node].Cluster
	text, err := askAny(ctx, c, m.addrs)
	if err != nil {
		return nil, fmt.Errorf("server %s: %w", m.addrs[0], err)
	}
	view, err := cluster.ParseView(text)
	if err != nil {
		return nil, fmt.Errorf("server %s: %w", m.addrs[0], err)
	}
	shard := view.Self
	for _, r := range parseRows(text) {
		if r.id == view.Self && r.master != "-" {
			shard = r.master
		}
	}
	for i, t := range nodes.Targets {
		// A slot that it knows no owner of may be its own.
		if owner, known := view.Owner(t.Slot.Number); t.Cluster == c && (!known || owner.ID == shard) {
			wanted = append(wanted, i)
		}
	}
	return wanted, nil
}

// askAny returns the first reply to CLUSTER NODES, so that an address that hangs delays nothing.
func askAny(ctx context.Context, c *cluster.Description, addrs []string) (text string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	replies := make(chan *redis.StringCmd, len(addrs))
	for _, addr := range addrs {
		client := cli.PlainClient(*c.Options(addr))
		defer client.Close()
		go func() { replies <- client.ClusterNodes(ctx) }() // ends with the client
	}
	for range addrs {
		if text, err = (<-replies).Result(); err == nil {
			return text, nil
		}
	}
	if errors.As(err, new(redis.Error)) {
		return "", cluster.Refusal(err)
	}
	return "", reason.Of(err)
}

// clusterRow is a row of CLUSTER NODES: <id> <ip>:<port>@<bus port>[,<hostname>[,...]] <flags>
// <master's id, or -> ...
type clusterRow struct {
	id, master string
	addrs      []string
}

var rowLayout = lazy.Regexp(`(?m)^(\w+) (\S+):(\d+)@\d+(?:,([^,\s]*)\S*)? \S+ (\S+) `)

func parseRows(text string) (rows []clusterRow) {
	for _, f := range rowLayout().FindAllStringSubmatch(text, -1) {
		r := clusterRow{id: f[1], master: f[5], addrs: []string{net.JoinHostPort(f[2], f[3])}}
		if f[4] != "" {
			r.addrs = append(r.addrs, net.JoinHostPort(f[4], f[3]))
		}
		rows = append(rows, r)
	}
	return rows
}

var onlineReplica = lazy.Regexp(`(?m)^slave\d+:ip=([^,]+),port=(\d+),state=online`)

// replicationMembers returns the master of node i and its connected replicas.
func replicationMembers(ctx context.Context, nodes *cli.Nodes, i int) ([]member, error) {
	master, err := nodes.Master(ctx, i)
	if err != nil {
		return nil, err
	}
	all := []member{{[]string{master}, i}}
	info, err := nodes.Clients[i].Info(ctx, "replication").Result()
	for _, f := range onlineReplica().FindAllStringSubmatch(info, -1) {
		all = append(all, member{[]string{net.JoinHostPort(f[1], f[2])}, i})
	}
	return all, err
}
