package cli

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/cluster"
)

const (
	fullCoverage     = "cluster-require-full-coverage"
	adviceOnCoverage = fullCoverage + " is yes, so all shards refuse locks for a moment when any master crashes: " +
		"set it to no, unless your other data needs it"

	// mayReadSettings is a script that returns 1 if its user may run CONFIG GET. To be refused would
	// leave an entry in ACL LOG.
	mayReadSettings = `return redis.acl_check_cmd("config", "get", "` + fullCoverage + `")`
)

// AdviseOnCoverage adds advice to each slot that has answered the check, and that would stop while
// another shard has no master.
func (n *Nodes) AdviseOnCoverage(ctx context.Context, h *redlock.Health) {
	for i, node := range h.Nodes {
		if n.Targets[i].Slot.InCluster() && node.Version != "" && requiresFullCoverage(ctx, n.Clients[i]) {
			node.Advice = append(node.Advice, adviceOnCoverage)
		}
	}
}

// requiresFullCoverage returns false if it cannot find out, or if the cluster has one shard.
func requiresFullCoverage(ctx context.Context, c *redis.Client) bool {
	digest, err := c.ScriptLoad(ctx, mayReadSettings).Result() // the manual's user has no EVAL
	if err != nil || c.EvalSha(ctx, digest, nil).Val() != int64(1) || c.ConfigGet(ctx, fullCoverage).Val()[fullCoverage] != "yes" {
		return false
	}
	view, _ := cluster.ParseView(c.ClusterNodes(ctx).Val())
	return len(view.Masters) > 1
}
