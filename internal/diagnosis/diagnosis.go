// Package diagnosis lets code that uses plain clients say what a pool would say of a node, so that a
// mistake has the same explanation wherever it is met.
package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters"
)

// nodeTimeout is that of redlock doctor: no lock waits for these answers.
const nodeTimeout = 2 * time.Second

// Keyspace is a key prefix on some nodes.
type Keyspace struct {
	Nodes  []target.Target
	Prefix string
}

// Problems returns for each node why it has no vote with default settings, or else "".
func (k Keyspace) Problems(ctx context.Context) (problems []string) {
	for _, n := range k.check(ctx) {
		problems = append(problems, n.Problem)
	}
	return problems
}

// check returns what Pool.Check says of each node. If ctx ends first, it knows of no problem.
func (k Keyspace) check(ctx context.Context) []*redlock.NodeHealth {
	nodes, unknown := slices.Clone(k.Nodes), make([]*redlock.NodeHealth, len(k.Nodes))
	for i := range nodes {
		// The user's own pool must not be warned that it is the second one.
		nodes[i].Identity, unknown[i] = fmt.Sprintf("%p", &nodes[i]), new(redlock.NodeHealth)
	}
	pool, err := redlock.NewUniversal(target.AsClients(nodes),
		redlock.WithKeyPrefix(k.Prefix), redlock.WithNodeTimeout(nodeTimeout), redlock.WithLogger(nil))
	if err != nil {
		return unknown
	}
	defer pool.Close()
	health, err := pool.Check(ctx)
	if err != nil || ctx.Err() != nil {
		return unknown
	}
	return health.Nodes
}

// Explain returns why a plain client's first command to node i has failed. It returns failure itself
// if that has passed, and the node now answers.
func (k Keyspace) Explain(ctx context.Context, i int, failure error) error {
	n := k.check(ctx)[i]
	isSilent := n.RoundTrip == 0 && n.Version == ""
	if n.Problem != "" && (isSilent || errors.As(failure, new(redis.Error))) {
		return reason.Text(n.Problem)
	}
	return failure
}

// ExplainInit adds the cause to an error of voters.Init, if a node has not answered.
func (k Keyspace) ExplainInit(ctx context.Context, err error) error {
	var silent *voters.SilentError
	if errors.As(err, &silent) {
		silent.Why = k.Explain(ctx, silent.Node, silent.Why)
	}
	return err
}
