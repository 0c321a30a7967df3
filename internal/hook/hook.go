// Package hook is the one way by which the command and redlocktest ask more of package redlock than
// its API offers. hook.go in that package has the other side.
package hook

import (
	"context"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/hook/anchor"
	"github.com/redlock/redlock/internal/target"
)

// Library has the further operations of package redlock.
var Library = anchor.Library.(interface {
	// NewPool makes a pool of nodes that were made for its key prefix. The pool does not count for
	// the warning about several pools in one process.
	NewPool(nodes []target.Target, opts ...redlock.Option) (*redlock.Pool, error)

	// AssumeGuard is WithRestartGuard for a default that the user has not named. Like the library's
	// own default, it takes no nodes over from best-effort clients.
	AssumeGuard(d time.Duration) redlock.Option

	// Probe is Pool.Ready for certain nodes, which must all vote. They are indexes into the pool's
	// list. A probe is taken to run on a server's machine, and to share its clock.
	//
	// retry is told why an attempt has failed, and returns whether to make another. settled says
	// that the pool has done what it can for the nodes, so that a later process can continue.
	Probe(ctx context.Context, p *redlock.Pool, nodes []int, retry func(why error, settled bool) bool) error

	// InspectPlain is Pool.Inspect for a resource that is no semaphore. It reads no permits.
	InspectPlain(ctx context.Context, p *redlock.Pool, resource string) (*redlock.Holding, error)

	// NoVote returns the reason whose text is node i's NodeStats.NoVote; nil if it votes.
	NoVote(p *redlock.Pool, i int) error

	// Describe returns the parts of a failed round's message: what has happened, without the
	// resources, and each reason with the nodes that have it. Any other error is all verdict.
	Describe(err error) (verdict string, nodes []string)
})
