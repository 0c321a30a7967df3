// Package diagnosis lets code that uses plain clients say what a pool would say of a node, so that a
// mistake has the same explanation wherever it is met.
package diagnosis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/redlock/redlock/internal/target"
	"github.com/redlock/redlock/internal/voters"
)

// nodeTimeout is that of redlock doctor: no lock waits for these answers.
const nodeTimeout = 2 * time.Second

// Keyspace is a key prefix on some nodes.
type Keyspace struct {
	Nodes  []target.Target
	Prefix string
	// ReadTimeout is that of the plain clients whose failures are explained; 0 if it is unknown.
	ReadTimeout time.Duration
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
	if node := k.Nodes[i]; k.hasWaitedLikeAPool(node, failure) {
		// The pool only has to put the timeout into words, so its dial fails at once.
		options := *node.Options
		options.Dialer = func(context.Context, string, string) (net.Conn, error) { return nil, failure }
		node.Options = &options
		k.Nodes, i = []target.Target{node}, 0
	}
	n := k.check(ctx)[i]
	if IsSilent(n) || n.Problem != "" && errors.As(failure, new(redis.Error)) {
		return reason.Text(n.Problem)
	}
	return failure
}

// hasWaitedLikeAPool returns whether a server has accepted a connection, and was then silent for a
// pool's whole dial timeout. With TLS, a cluster or Sentinels, a pool can tell which step hangs, so
// it has to try for itself.
func (k Keyspace) hasWaitedLikeAPool(node target.Target, failure error) bool {
	_, hasSentinels := sentinel.MasterName(node.Options)
	if node.Options.TLSConfig != nil || node.Cluster != nil || hasSentinels {
		return false
	}
	var op *net.OpError
	inDial := errors.As(failure, &op) && op.Op == "dial" // DNS may have taken the time
	return errors.Is(failure, os.ErrDeadlineExceeded) && !inDial && node.Options.DialTimeout <= k.ReadTimeout
}

// IsSilent returns whether Pool.Check has failed to examine a node. Its Problem then says why.
func IsSilent(n *redlock.NodeHealth) bool {
	return n.Problem != "" && n.RoundTrip == 0 && n.Version == ""
}

// ExplainInit adds the cause to an error of voters.Init, if a node has not answered.
func (k Keyspace) ExplainInit(ctx context.Context, err error) error {
	var silent *voters.SilentError
	if errors.As(err, &silent) {
		silent.Why = k.Explain(ctx, silent.Node, silent.Why)
	}
	return err
}
