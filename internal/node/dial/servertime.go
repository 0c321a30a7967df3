package dial

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/node/wire"
	"github.com/redlock/redlock/internal/reason"
)

// Envoy answers TIME by itself, with the microseconds since 1970 as the second number. It also
// sends a script to the shard of its first key, so the other locks of a batch would get second
// owners. go-redis adds the two numbers without a check, so we read the reply ourselves.

// errMalformedTime begins with an error code, because it lasts: see reason.Explain.
const errMalformedTime = reason.Text("ERR its TIME is malformed, as from Envoy, and a proxy that shards " +
	"can give a lock two owners: " + giveRedisItself)

// withRawTimes returns a copy of cmds in which each TIME keeps its reply as it comes.
func withRawTimes(ctx context.Context, cmds []redis.Cmder) []redis.Cmder {
	sent := slices.Clone(cmds)
	for i, cmd := range cmds {
		if _, ok := cmd.(*redis.TimeCmd); ok {
			sent[i] = redis.NewCmd(ctx, "time")
			sent[i].SetErr(cmd.Err())
		}
	}
	return sent
}

// parseTimes gives each TIME of cmds the result of its substitute from withRawTimes.
func parseTimes(cmds, sent []redis.Cmder) {
	for i, cmd := range cmds {
		if cmd, ok := cmd.(*redis.TimeCmd); ok {
			reply, err := sent[i].(*redis.Cmd).Result()
			at, wellFormed := wire.ParseTime(reply)
			if err == nil && !wellFormed || err == redis.Nil {
				err = errMalformedTime
			}
			cmd.SetVal(at)
			cmd.SetErr(err)
		}
	}
}
