package admin

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/lazy"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A script's writes go into the AOF as a transaction. Some versions replay a transaction with the
// permissions of the default user, and drop the writes that this user may not make. Mutual
// exclusion survives that, as it survives any loss of data in a restart. Minimum holds do not.

const adviceOnReplay = "its default user may not write the keys of locks, so a restart can drop them from the AOF, and a job with a " +
	`minimum hold can run again: give all clients, replicas and Sentinels other users, and configure "user default off ~* &* +@all"`

// mayDryRun is a script that returns 1 if its user may run ACL DRYRUN. To send that command and be
// refused would leave an entry in ACL LOG, which security teams watch.
const mayDryRun = `return redis.acl_check_cmd("acl", "dryrun", "default", "ping")`

// checkReplays runs failsReplay for all nodes at once. Each channel gets one result, within the
// timeouts of the node's client.
func (r *doctorRun) checkReplays(ctx context.Context) (all []chan bool) {
	for i, c := range r.nodes.Clients {
		fails := make(chan bool, 1)
		all = append(all, fails)
		go func() { fails <- failsReplay(ctx, c, r.nodes.Keys(i)) }()
	}
	return all
}

// failsReplay returns whether a restart would drop writes of locks from the server's AOF. It
// returns false if it cannot find out.
func failsReplay(ctx context.Context, c *redis.Client, keys protocol.Keyspace) bool {
	info := c.Info(ctx).Val()
	if !strings.Contains(info, "\naof_enabled:1") || !replaysAsDefaultUser(serverinfo.Summarize(info).Version) {
		return false
	}
	digest, err := c.ScriptLoad(ctx, mayDryRun).Result() // the manual's user has no EVAL
	if err != nil || c.EvalSha(ctx, digest, nil).Val() != int64(1) {
		return false
	}
	// These are the scripts' writes as the AOF has them. The key is a reserved one, because with an
	// empty prefix a user needs no access to arbitrary names.
	key := keys.State()
	writes := [][]any{
		{"set", key, "x"}, {"pexpireat", key, 1}, {"del", key},
		{"hset", key, "x", "x"}, {"zadd", key, 0, "x"}, {"zrem", key, "x"},
	}
	return slices.ContainsFunc(writes, func(write []any) bool {
		verdict, err := c.ACLDryRun(ctx, "default", write...).Result()
		return err == nil && verdict != "OK"
	})
}

var versionText = lazy.Regexp(`^(redis|valkey) (\d+)\.(\d+)\.(\d+)`)

// replayFixedIn has the first versions that are known to replay an AOF without ACL checks.
var replayFixedIn = map[string][]int{"redis": {8, 6, 0}, "valkey": {9, 1, 2}}

// replaysAsDefaultUser returns whether a version such as "redis 7.0.15" may have the fault, which
// came with Redis 7.
func replaysAsDefaultUser(version string) bool {
	parts := versionText().FindStringSubmatch(version)
	if parts == nil {
		return false
	}
	numbers := make([]int, 3)
	for i := range numbers {
		numbers[i], _ = strconv.Atoi(parts[2+i])
	}
	return numbers[0] >= 7 && slices.Compare(numbers, replayFixedIn[parts[1]]) < 0
}
