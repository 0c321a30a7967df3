package drill

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/redlocktest"
)

// nodeSet is the nodes of a drill, and what a scenario can do to them. Nodes are numbered from 0
// here, and from 1 in messages.
type nodeSet interface {
	Len() int
	Addr(i int) string // as events name the node
	Target(i int) target.Target
	// servers returns how many different servers the nodes have: slots of a cluster may share a
	// master.
	servers() int
	unsupported(p capability) string // why these nodes do not have it; "" if they do
	// stop and start cannot be interrupted, or else a slow stop could come after the next start.
	stop(i int) error
	start(i int) error
	deleteKeys(ctx context.Context, i int, keys ...string) error // or more than these keys
	hasKey(ctx context.Context, i int, key string) (bool, error)
	stepClock(i int, d time.Duration)
	stopReplication(i int) error // the node's replica gets no more writes
	// failOver promotes the node's replica. Open connections stay with the old master until demote
	// is called. If demote is nil, somebody else demotes it.
	failOver(ctx context.Context, i int) (demote func() error, err error)
	Close()
}

func addresses(nodes nodeSet) (all []string) {
	for i := range nodes.Len() {
		all = append(all, nodes.Addr(i))
	}
	return all
}

// fullMargin returns the margin of a lock that all nodes hold.
func fullMargin(nodes nodeSet) int {
	return max(0, nodes.servers()+majorityOf(nodes.Len())-nodes.Len()-1)
}

// capability is something that a scenario must be able to do to the nodes. Faults of the network
// need none, because each client has its own proxies.
type capability int

const (
	canStop   capability = iota
	canOutage            // stop a majority
	canClock
	canFailOver
	canStopReplication // so that the replica does not know a lock
)

// embeddedNodes run inside this process.
type embeddedNodes struct {
	nodes    *redlocktest.Nodes
	targets  []target.Target
	replicas map[int]*redlocktest.Snapshot // by node: the data of a replica that gets no new writes
}

func startEmbedded() (nodeSet, error) {
	nodes, err := redlocktest.New(drillNodes)
	if err != nil {
		return nil, cli.Exitf(cli.ExitIncomplete, "cannot start nodes: %v", err)
	}
	var entries []target.URL
	for _, n := range nodes.All() {
		entries = append(entries, target.URL{Server: &redis.Options{Addr: n.Addr()}})
	}
	targets, err := target.FromURLs(entries, "", 0)
	if err != nil {
		return nil, errors.Join(err, nodes.Close())
	}
	return &embeddedNodes{nodes, targets, map[int]*redlocktest.Snapshot{}}, nil
}

func (e *embeddedNodes) Len() int                      { return e.nodes.Len() }
func (e *embeddedNodes) Addr(i int) string             { return e.nodes.Node(i).Addr() }
func (e *embeddedNodes) unsupported(capability) string { return "" }
func (e *embeddedNodes) Close()                        { _ = e.nodes.Close() }

func (e *embeddedNodes) servers() int { return e.Len() }

func (e *embeddedNodes) Target(i int) target.Target { return e.targets[i] }

func (e *embeddedNodes) stop(i int) error {
	e.nodes.Node(i).Stop()
	return nil
}

func (e *embeddedNodes) start(i int) error { return e.nodes.Node(i).Restart() }

func (e *embeddedNodes) deleteKeys(_ context.Context, i int, _ ...string) error {
	e.nodes.Node(i).FlushAll()
	return nil
}

func (e *embeddedNodes) hasKey(_ context.Context, i int, key string) (bool, error) {
	_, has := e.nodes.Node(i).Get(key)
	return has, nil
}

func (e *embeddedNodes) stepClock(i int, d time.Duration) { e.nodes.Node(i).StepClock(d) }

func (e *embeddedNodes) stopReplication(i int) (err error) {
	e.nodes.Node(i).SetReplicas(2, 1) // the settings of docs/setup.md
	e.replicas[i], err = e.nodes.Node(i).Snapshot()
	return err
}

func (e *embeddedNodes) failOver(_ context.Context, i int) (demote func() error, err error) {
	old, err := e.nodes.Node(i).Failover(e.replicas[i])
	if err != nil {
		return nil, err
	}
	delete(e.replicas, i)
	return old.Demote, nil
}
