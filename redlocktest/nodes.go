package redlocktest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Nodes are several independent nodes.
type Nodes struct {
	all     []*Node // both are set by New, then read-only
	started time.Time
}

// Start starts n nodes for a test, and closes them when it ends. It also works inside a bubble of
// testing/synctest, where the nodes are reached through [Nodes.Clients].
func Start(t testing.TB, n int) *Nodes {
	t.Helper()
	nodes, err := New(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := nodes.Close(); err != nil {
			t.Error(err)
		}
	})
	return nodes
}

// miniredis returns a script's numbers as int, and ours are times in microseconds.
var errNeeds64Bits = errors.New("redlocktest: embedded nodes need a 64-bit program: " +
	"build for amd64 or arm64, or use real servers")

// New starts n nodes on free ports of 127.0.0.1. The caller closes them. It fails in a 32-bit
// program.
func New(n int) (*Nodes, error) {
	if n < 1 {
		return nil, fmt.Errorf("redlocktest: cannot start %d nodes: ask for at least one", n)
	}
	if strconv.IntSize < 64 {
		return nil, errNeeds64Bits
	}
	nodes := &Nodes{started: time.Now()}
	for range n {
		node, err := startNode()
		if err != nil {
			return nil, errors.Join(err, nodes.Close())
		}
		nodes.all = append(nodes.all, node)
	}
	return nodes, nil
}

// Close stops all nodes, closes their clients, and waits for their goroutines. It may be called
// twice.
func (ns *Nodes) Close() error {
	var errs []error
	for _, n := range ns.all {
		errs = append(errs, n.close())
	}
	// After failed dials, a goroutine of go-redis outlives its client by a second. Those dials take
	// time. If none has passed, a socket may have stopped the clock, and a sleep would never end.
	if inBubble() && time.Since(ns.started) > 0 {
		time.Sleep(time.Second)
	}
	return errors.Join(errs...)
}

// Len returns the number of nodes.
func (ns *Nodes) Len() int { return len(ns.all) }

// Node returns node i, from 0.
func (ns *Nodes) Node(i int) *Node { return ns.all[i] }

// All returns all nodes, in order.
func (ns *Nodes) All() []*Node { return slices.Clone(ns.all) }

// URLs returns the URL of each node, see [Node.URL].
func (ns *Nodes) URLs() []string {
	urls := make([]string, len(ns.all))
	for i, n := range ns.all {
		urls[i] = n.URL()
	}
	return urls
}

// Clients returns the client of each node, see [Node.Client].
func (ns *Nodes) Clients() []*redis.Client {
	clients := make([]*redis.Client, len(ns.all))
	for i, n := range ns.all {
		clients[i] = n.Client()
	}
	return clients
}
