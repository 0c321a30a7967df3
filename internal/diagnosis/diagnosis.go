// Package diagnosis lets code that uses plain clients say what a pool would say of a node, so that a
// mistake has the same explanation wherever it is met.
package diagnosis

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/manage"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/sentinel"
	"github.com/redlock/redlock/internal/target"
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
	unknown := slices.Repeat([]*redlock.NodeHealth{{}}, len(k.Nodes))
	pool, err := hook.Library.NewPool(k.Nodes, redlock.WithKeyPrefix(k.Prefix), redlock.WithNodeTimeout(nodeTimeout), redlock.WithLogger(nil))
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
	switch node := k.Nodes[i]; {
	case BlamesSentinels(node, failure):
		return failure
	case k.ReadTimeout > 0 && isUnanswered(node, failure):
		return reason.Timeout(k.ReadTimeout)
	}
	n := k.check(ctx)[i]
	if IsSilent(n) || n.Problem != "" && errors.As(failure, new(redis.Error)) {
		return reason.Text(n.Problem)
	}
	return failure
}

// BlamesSentinels returns whether a plain client's failure says what each Sentinel has done. A pool
// says less of silent ones: only that it has no connection. With TLS, it may have advice instead.
func BlamesSentinels(node target.Target, failure error) bool {
	_, hasSentinels := sentinel.MasterName(node.Options)
	return hasSentinels && node.Options.TLSConfig == nil && errors.As(failure, new(reason.Text))
}

// isUnanswered returns whether a server has accepted a connection, and was then silent. A pool would
// only wait for it again. With TLS, a pool can tell whether the handshake hangs.
func isUnanswered(node target.Target, failure error) bool {
	var op *net.OpError
	inDial := errors.As(failure, &op) && op.Op == "dial" // DNS may have taken the time
	return errors.Is(failure, os.ErrDeadlineExceeded) && !inDial && node.Options.TLSConfig == nil
}

// IsSilent returns whether Pool.Check has failed to examine a node. Its Problem then says why.
func IsSilent(n *redlock.NodeHealth) bool {
	return n.Problem != "" && n.RoundTrip == 0 && n.Version == ""
}

// ExplainInit adds the cause to an error of manage.Init, if a node has not answered.
func (k Keyspace) ExplainInit(ctx context.Context, err error) error {
	if silent, ok := errors.AsType[*manage.SilentError](err); ok {
		silent.Why = k.Explain(ctx, silent.Node, silent.Why)
	}
	return err
}
