package drill

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/cluster"
)

// The user's commands can do less or more than they should. So the drill asks the servers which
// process is behind each node, and takes restarts and failovers from the answers.

// server is a process that a node has led to.
type server struct {
	run           string // its run ID
	addr          string // its IP address and port, or its socket
	tlsName       string // the host name that its certificate was checked against, if any
	clusterID     string // outlasts a restart
	started, seen time.Time
}

// serverChange says that a node leads to another process than at the look before.
type serverChange struct {
	node     int
	from, to server
	kind     string // restarted, or failedOver if a cluster or Sentinels name another server
	planned  bool   // it is what the drill has run a command for
}

// serverLog has the changes of the user's servers during one scenario.
type serverLog struct {
	nodes    *cli.Nodes
	last     []server     // by node; the zero value until it has answered
	silent   map[int]bool // nodes that had answered, but not at the last look
	expected map[int]bool // nodes whose next change is planned
	changes  []serverChange
}

func newServerLog(nodes *cli.Nodes) *serverLog {
	return &serverLog{nodes: nodes, last: make([]server, nodes.Len()), silent: map[int]bool{}, expected: map[int]bool{}}
}

// look asks all nodes at once, except the skipped ones.
func (l *serverLog) look(ctx context.Context, skipped map[int]bool) {
	now := make([]server, len(l.last))
	var all sync.WaitGroup
	for i := range now {
		if !skipped[i] {
			all.Go(func() { now[i] = identify(ctx, *l.nodes.Targets[i].Options) })
		}
	}
	all.Wait()
	for i, found := range now {
		before := l.last[i]
		l.silent[i] = before.run != "" && found.run == "" && !skipped[i]
		if found.run == "" {
			continue
		}
		if before.run != "" && before.run != found.run {
			c := serverChange{node: i, from: before, to: found, kind: restarted, planned: l.expected[i]}
			if l.masterHasRestarted(i, found) {
				c.planned = false // the drill only fails such a node over
			} else if l.nodes.Entry(i).Server == nil {
				c.kind = failedOver
			}
			l.changes = append(l.changes, c)
			l.expected[i] = l.expected[i] && !c.planned
		}
		l.last[i] = found
	}
}

// masterHasRestarted returns whether now is the master of a cluster or of Sentinels from the last
// look, in a new process. A replica that has taken over its identity, as behind a proxy, is older.
func (l *serverLog) masterHasRestarted(i int, now server) bool {
	const uptimeError = 2 * time.Second
	before := l.last[i]
	isSame := now.addr == before.addr || now.clusterID != "" && now.clusterID == before.clusterID
	return l.nodes.Entry(i).Server == nil && isSame && now.started.After(before.seen.Add(-uptimeError))
}

// hasLooked returns whether a server has answered, so that another look could find a change.
func (l *serverLog) hasLooked() bool {
	return slices.ContainsFunc(l.last, func(s server) bool { return s.run != "" })
}

// confirms returns whether the command for node i has ended its server's process, or replaced it.
func (l *serverLog) confirms(i int) bool {
	return slices.ContainsFunc(l.changes, func(c serverChange) bool { return c.planned && c.node == i })
}

// identify returns the server that a new connection reaches; the zero value if it does not answer.
func identify(ctx context.Context, o redis.Options) server {
	var mu sync.Mutex // guards found, because a dial can outlast its request
	var found server
	dial := o.Dialer
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		found.addr = conn.RemoteAddr().String()
		if secure, ok := conn.(*tls.Conn); ok {
			found.tlsName = secure.ConnectionState().ServerName
		}
		return conn, nil
	}
	c := cli.PlainClient(o)
	defer c.Close()
	info := c.InfoMap(ctx, "server")
	var view cluster.View
	if cmp.Or(info.Item("Server", "redis_mode"), info.Item("Server", "server_mode")) == "cluster" {
		view, _ = cluster.ParseView(c.ClusterNodes(ctx).Val())
	}
	mu.Lock()
	defer mu.Unlock()
	if found.run = info.Item("Server", "run_id"); found.run == "" {
		return server{}
	}
	uptime, _ := strconv.Atoi(info.Item("Server", "uptime_in_seconds"))
	found.clusterID, found.seen = view.Self, time.Now()
	found.started = found.seen.Add(-time.Duration(uptime) * time.Second)
	return found
}

// masterFate is what has become of the old master of a failover. --json writes these values.
type masterFate string

const (
	masterRunning   masterFate = "running"
	masterRestarted masterFate = "restarted"
	masterSilent    masterFate = "silent"
	// masterHidden is for a new master with the address of the old one, as behind a proxy.
	masterHidden masterFate = "unknown"
)

// fateOf asks the server that a node has left, at its own address.
func (l *serverLog) fateOf(ctx context.Context, c serverChange) masterFate {
	if c.from.addr == c.to.addr {
		return masterHidden
	}
	o := *l.nodes.Targets[c.node].Options
	if o.TLSConfig != nil && c.from.tlsName != "" {
		o.TLSConfig = o.TLSConfig.Clone()
		o.TLSConfig.ServerName = c.from.tlsName
	}
	o.Addr = c.from.addr
	o.Dialer = redis.NewDialer(&o)
	switch identify(ctx, o).run {
	case "":
		return masterSilent
	case c.from.run:
		return masterRunning
	}
	return masterRestarted
}

// findReplica returns the address of the replica that has most of a master's data.
func findReplica(ctx context.Context, master *redis.Client, inCluster bool) (addr string, _ error) {
	info, err := master.InfoMap(ctx, "replication").Result()
	if err != nil {
		return "", err
	}
	most := int64(-1)
	for n := 0; info["Replication"]["slave"+strconv.Itoa(n)] != ""; n++ {
		fields := map[string]string{}
		for field := range strings.SplitSeq(info["Replication"]["slave"+strconv.Itoa(n)], ",") {
			name, value, _ := strings.Cut(field, "=")
			fields[name] = value
		}
		offset, _ := strconv.ParseInt(fields["offset"], 10, 64)
		candidate := net.JoinHostPort(fields["ip"], fields["port"])
		// A replica announces any text as its address, and a shell will read it.
		if fields["state"] == "online" && offset > most && shellSafe().MatchString(candidate) {
			addr, most = candidate, offset
		}
	}
	if addr == "" {
		return "", errors.New("its master lists none that is online")
	}
	if !inCluster {
		return addr, nil
	}
	nodes, err := master.ClusterNodes(ctx).Result()
	if err != nil {
		return "", err
	}
	return announcedReplica(nodes, addr)
}

// announcedReplica returns the address of a replica in its master's reply to CLUSTER NODES. inInfo
// is the replica's address in INFO, which has the source of its connection, and no ID. So the choice
// falls on the same address, else on the same port, else on any healthy replica.
func announcedReplica(nodes, inInfo string) (addr string, _ error) {
	const endpoint, flags, master, link = 1, 2, 3, 7
	view, err := cluster.ParseView(nodes)
	if err != nil {
		return "", err
	}
	_, portInInfo, _ := net.SplitHostPort(inInfo)
	for line := range strings.Lines(nodes) {
		f := strings.Fields(line)
		if len(f) <= link || f[master] != view.Self || f[link] != "connected" || strings.Contains(f[flags], ",fail") {
			continue
		}
		hostPort, _, _ := strings.Cut(f[endpoint], "@")
		host, port, _ := strings.CutLast(hostPort, ":") // IPv6 has no brackets here
		if port == "0" {
			port = portInInfo // some clusters that only speak TLS announce no port
		}
		switch candidate := net.JoinHostPort(host, port); {
		case candidate == inInfo:
			return candidate, nil
		case shellSafe().MatchString(candidate) && (addr == "" || port == portInInfo):
			addr = candidate
		}
	}
	if addr == "" {
		return "", errors.New("its master's CLUSTER NODES lists none that is healthy")
	}
	return addr, nil
}
