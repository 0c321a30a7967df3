package drill

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cli"
	"github.com/redlock/redlock/internal/hook"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters"
)

// A drill has its own key prefix and a short restart guard, so its clients know nothing of the
// services on the same servers. For those, a restarted server has no vote until one of their
// clients has seen it through the restart delay, and idle services never do that. So the drill
// surveys their prefix as redlock doctor does (survey.go), and acts there as redlock ready does.

// services are the clients of one key prefix on the user's nodes. After the survey, only silent
// changes.
type services struct {
	nodes       *cli.Nodes    // its clients are closed after the survey
	nodeTimeout time.Duration // 0: none was given

	kind     servicesKind
	agreed   protocol.Agreement // their stored settings, or else what the survey has assumed
	why      string             // why their kind is unknown
	warnings []string           // what redlock doctor says of the nodes

	silent map[int]error // by node: why the survey has not reached it; deleted once it answers
}

// servicesKind says what the survey has found. --json writes these values.
type servicesKind string

const (
	// guardedServices have a restart guard, and exactly the drill's nodes. The drill writes under
	// the prefix of no other kind: a client with a wrong list would take a node's vote away.
	guardedServices    servicesKind = "guarded"
	bestEffortServices servicesKind = "best-effort"
	unknownServices    servicesKind = "unknown"
)

// areGuarded returns whether the drill waits for the services' votes. v may be nil.
func (v *services) areGuarded() bool { return v != nil && v.kind == guardedServices }

// describe says what the survey has found.
func (v *services) describe() string {
	switch v.kind {
	case guardedServices:
		return fmt.Sprintf("they use these nodes under the key prefix %q, with a restart delay of %v", v.prefix(), v.restartDelay())
	case bestEffortServices:
		return fmt.Sprintf("they use best effort under the key prefix %q", v.prefix())
	}
	return fmt.Sprintf("not checked under the key prefix %q, because %s", v.prefix(), v.why)
}

func (v *services) hasStoredSettings() bool { return v.agreed.Nodes > 0 }

func (v *services) prefix() string { return v.nodes.List.Prefix }

func (v *services) restartDelay() time.Duration { return v.agreed.Guard + v.agreed.Failover }

// spareNodes returns how many nodes may fail while the services still get locks.
func (v *services) spareNodes() int { return v.agreed.Nodes - v.agreed.Need }

// patience returns how long the votes may take: the library's two restart delays, and the time for
// a server to get to work.
func (v *services) patience() time.Duration { return 2*v.restartDelay() + stateTimeout }

// awaitVotes returns nil once all nodes vote for the services, which must be guarded. Each call has
// a new pool, so that no connection leads to a master that has been replaced since.
func (v *services) awaitVotes(ctx context.Context) error {
	pool, err := v.newPool()
	if err != nil {
		return err
	}
	defer pool.Close()
	ctx, cancel := context.WithTimeout(ctx, v.patience())
	defer cancel()
	var all []int
	for i := range v.nodes.Len() {
		all = append(all, i)
	}
	return hook.Library.Probe(ctx, pool, all, func(error, bool) bool { return true })
}

// newPool makes a pool with the services' settings. It only assumes their guard, so it never takes
// servers over from best-effort clients.
func (v *services) newPool() (*redlock.Pool, error) {
	const leastNodeTimeout = 2 * time.Second // as for redlock doctor: no lock waits for this pool
	ttl := cmp.Or(v.agreed.Guard, cli.DefaultTTL)
	opts := []redlock.Option{redlock.WithLogger(nil), cli.GuardOption(v.agreed.Guard, voters.ModeOf(v.agreed.Guard) == voters.BestEffort),
		redlock.WithFailover(v.agreed.Failover), redlock.WithTTL(ttl),
		redlock.WithNodeTimeout(min(max(v.nodeTimeout, leastNodeTimeout), ttl/4))}
	if v.agreed.Nodes == v.nodes.Len() {
		opts = append(opts, redlock.WithQuorum(redlock.AtLeast(v.agreed.Need)))
	}
	return v.nodes.NewPool(v.nodes.ForPools, opts...)
}
