package drill

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// userNodes belong to the user. Only the user's commands stop and start them. The drill reads and
// deletes no keys but its own.
type userNodes struct {
	*cli.Nodes
	space keyspace
	// masters has the run ID of each slot's master, if a cluster has several votes; "" if it has
	// not answered.
	masters     []string
	commands    nodeCommands
	allowOutage bool // a scenario may stop a majority

	log      *serverLog
	runIDs   map[int]string // of the servers before they were stopped
	survived []int          // nodes whose process has outlived --stop-cmd
	shown    commandOutput  // the last output that was printed
}

// openUserNodes makes a client for each node. The list has the services' prefix. It sends nothing,
// except that it asks a cluster with several votes for their masters.
func openUserNodes(ctx context.Context, list cli.NodeList, space keyspace, c nodeCommands, outage bool) (*userNodes, error) {
	// 1. A cluster's slots depend on the key prefix, and that on the number of nodes.
	entries, err := list.Parse()
	if err != nil {
		return nil, err
	}
	space.Nodes = max(len(entries), entries[0].Votes)
	if slices.ContainsFunc(entries, func(e target.URL) bool { return e.Cluster != nil }) {
		space = space.onSlotsOf(protocol.Keyspace(list.Prefix))
	}
	list.Prefix = string(space.keys())

	// 2. Make the clients.
	o := &userNodes{space: space, commands: c, allowOutage: outage, runIDs: map[int]string{}}
	if o.Nodes, err = cli.NewNodes(list); err != nil {
		return nil, err
	}
	o.log = newServerLog(o.Nodes)
	if err := c.check(o); err != nil {
		o.Close()
		return nil, err
	}
	if entries[0].Votes > 1 {
		for _, client := range o.Clients {
			id, _ := masterRunID(ctx, client) // the drill says why when it begins
			o.masters = append(o.masters, id)
		}
	}
	return o, nil
}

func (o *userNodes) Addr(i int) string          { return o.Targets[i].Name }
func (o *userNodes) Target(i int) target.Target { return o.ForPools[i] }

func (o *userNodes) servers() int {
	n := 0
	for i := range o.Len() {
		if !o.sharesMaster(i) {
			n++
		}
	}
	return n
}

// sharesMaster returns whether node i is a slot on the master of an earlier one.
func (o *userNodes) sharesMaster(i int) bool {
	return o.masters != nil && o.masters[i] != "" && slices.Contains(o.masters[:i], o.masters[i])
}

// follows returns whether node i is whichever server a cluster or Sentinels name.
func (o *userNodes) follows(i int) bool { return o.Entry(i).Server == nil }

func (o *userNodes) anyFollows() bool {
	for i := range o.Len() {
		if o.follows(i) {
			return true
		}
	}
	return false
}

// serverAddr returns the address of node i's server, which for a cluster or Sentinels is that of
// the present master.
func (o *userNodes) serverAddr(ctx context.Context, i int) (string, error) {
	if !o.follows(i) {
		return o.Nodes.Addr(i), nil
	}
	addr, err := o.Master(ctx, i)
	if err != nil {
		return "", fmt.Errorf("cannot find the master of node %d: %s", i+1, o.Redact(err.Error()))
	}
	return addr, nil
}

func (o *userNodes) unsupported(p capability) string {
	switch {
	case p == canClock:
		return "the drill cannot set the clocks of your nodes: run it without --nodes"
	case p == canStopReplication:
		return "the drill cannot stop the replication of your nodes: run it without --nodes"
	case p == canFailOver && o.commands.failover == "":
		return "the drill cannot fail over your nodes by itself: give it --failover-cmd, or run it without --nodes"
	case p == canFailOver && o.sharesMaster(o.Len()-1):
		return "the last slot shares its master with another one, so a failover would take both votes from your services: see redlock doctor"
	case p == canFailOver:
		return ""
	case o.anyFollows():
		return "the drill stops no master of a cluster or of Sentinels, because they would replace it: for that, use the scenario failover"
	case o.commands.stop == "":
		return "the drill cannot stop your nodes by itself: give it --stop-cmd and --start-cmd"
	case p == canOutage && !o.allowOutage:
		return "it stops a majority, and that ends all locks on your nodes: give --allow-outage only if no service uses them"
	}
	return ""
}

const (
	// stateTimeout is how long a node may take to stop or start after its command has returned.
	stateTimeout  = 15 * time.Second
	stateInterval = 20 * time.Millisecond
)

func (o *userNodes) stop(i int) error {
	ctx := context.Background()
	id, _ := masterRunID(ctx, o.Clients[i]) // only a warning depends on it
	o.log.expected[i] = true
	output, err := o.commands.run(ctx, "--stop-cmd", o.commands.stop, o, i)
	if err != nil {
		return err
	}
	if poll(ctx, stateInterval, stateTimeout, func() bool { return o.ping(ctx, i) != nil }) {
		o.runIDs[i] = id
		return nil
	}
	o.showOutput(output)
	return fmt.Errorf("--stop-cmd succeeded, but node %d still answers at %s: check whether it stopped another server, or whether "+
		"a supervisor has started the node again", i+1, o.Addr(i))
}

func (o *userNodes) start(i int) error {
	ctx := context.Background()
	output, err := o.commands.run(ctx, "--start-cmd", o.commands.start, o, i)
	if err != nil {
		return err
	}
	var last error
	if !poll(ctx, stateInterval, stateTimeout, func() bool { last = o.ping(ctx, i); return last == nil }) {
		o.showOutput(output)
		return fmt.Errorf("--start-cmd succeeded, but node %d does not answer at %s: %v", i+1, o.Addr(i), last)
	}
	if id, _ := masterRunID(ctx, o.Clients[i]); id != "" && id == o.runIDs[i] {
		o.survived = append(o.survived, i)
	}
	return nil
}

// ping returns nil if the node answers. It uses TIME, because the library's user has the right to
// that.
func (o *userNodes) ping(ctx context.Context, i int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := o.Clients[i].Time(ctx).Err(); !redis.HasErrorPrefix(err, "NOPERM") {
		return err
	}
	return nil
}

// describe asks all nodes at once which servers they are. It leaves out what it cannot find out.
func (o *userNodes) describe(ctx context.Context) []drilledNode {
	nodes := make([]drilledNode, o.Len())
	var all sync.WaitGroup
	for i, c := range o.Clients {
		all.Go(func() {
			nodes[i] = drilledNode{Name: o.Addr(i), Version: serverinfo.Summarize(c.Info(ctx, "server").Val()).Version}
			nodes[i].hasAOF = c.InfoMap(ctx, "persistence").Item("Persistence", "aof_enabled") == "1"
			if o.follows(i) {
				nodes[i].Master, _ = o.serverAddr(ctx, i)
			}
		})
	}
	all.Wait()
	return nodes
}

// lastStart returns when the youngest server was started; the zero time if none says.
func (o *userNodes) lastStart(ctx context.Context) (last time.Time) {
	for _, c := range o.Clients {
		seconds, err := strconv.Atoi(c.InfoMap(ctx, "server").Item("Server", "uptime_in_seconds"))
		if at := time.Now().Add(-time.Duration(max(0, seconds)) * time.Second); err == nil && at.After(last) {
			last = at
		}
	}
	return last
}

// poll returns whether done returns true in time, and before ctx ends.
func poll(ctx context.Context, interval, within time.Duration, done func() bool) bool {
	for end := time.Now().Add(within); !done(); time.Sleep(interval) {
		if time.Now().After(end) || ctx.Err() != nil {
			return false
		}
	}
	return true
}

func (o *userNodes) deleteKeys(ctx context.Context, i int, keys ...string) error {
	var tagged []string
	for _, key := range keys {
		tagged = append(tagged, o.Targets[i].Slot.Tag+key)
	}
	return o.Clients[i].Del(ctx, tagged...).Err()
}

// hasKey uses PTTL, because the library's ACL rule grants neither GET nor EXISTS.
func (o *userNodes) hasKey(ctx context.Context, i int, key string) (bool, error) {
	const missing = -2
	left, err := o.Clients[i].PTTL(ctx, o.Targets[i].Slot.Tag+key).Result()
	return err == nil && left != missing, err
}

func (o *userNodes) stepClock(int, time.Duration) {}

func (o *userNodes) stopReplication(int) error { return nil }

// failOver returns once the node's address leads to another master.
func (o *userNodes) failOver(ctx context.Context, i int) (demote func() error, err error) {
	before, err := masterRunID(ctx, o.Clients[i])
	if err != nil {
		return nil, fmt.Errorf("cannot read the run id of node %d: %w", i+1, err)
	}
	o.log.expected[i] = true
	output, err := o.commands.run(ctx, "--failover-cmd", o.commands.failover, o, i)
	if err != nil {
		return nil, err
	}
	ok := poll(ctx, stateInterval, o.commands.timeout, func() bool {
		fresh := o.NewClient(i) // the old client stays connected to the old master
		now, err := masterRunID(ctx, fresh)
		if err != nil || now == before || o.log.masterHasRestarted(i, identify(ctx, *o.Targets[i].Options)) {
			_ = fresh.Close()
			return false
		}
		_ = o.Clients[i].Close()
		o.Clients[i] = fresh
		return true
	})
	if ok || ctx.Err() != nil {
		return nil, ctx.Err()
	}
	o.showOutput(output)
	return nil, fmt.Errorf("--failover-cmd succeeded, but %v later node %d (%s) has no other master: check that the command promotes its replica",
		o.commands.timeout, i+1, o.Addr(i))
}

// masterRunID returns the run id of the server that c reaches. It returns an error if that is not a
// master.
func masterRunID(ctx context.Context, c *redis.Client) (string, error) {
	info := c.InfoMap(ctx, "server", "replication")
	if err := info.Err(); err != nil {
		return "", err
	}
	if role := info.Item("Replication", "role"); role != "master" {
		return "", fmt.Errorf("it is a %s, not a master", role)
	}
	return info.Item("Server", "run_id"), nil
}
