package sentinel

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// maxSilence is how long a Sentinel may not have heard another one, which sends a hello every 2 s,
// or a replica, which it pings every second.
const maxSilence = 5 * time.Second

// view is what one Sentinel knows of a master.
type view struct {
	err           error  // why there is no view; the other fields are zero then
	master        string // host:port
	epoch         int64  // the config epoch, which rises with each failover
	heard, silent int    // the Sentinels that it knows; it hears itself
	lacksReplica  bool   // a replica is silent, or has become a master
}

// isCutOff returns whether a failover may have happened without this Sentinel. That takes a
// majority of the Sentinels and one replica. A Sentinel learns of it from the hellos of the others,
// which arrive directly and through every replica.
func (v view) isCutOff() bool { return v.silent > v.heard && v.lacksReplica }

// hearsMajority returns whether the Sentinel has others, and the recent configuration of a
// majority.
func (v view) hearsMajority() bool { return v.heard > max(v.silent, 1) }

// readView asks a Sentinel, in one round trip. Only the address is required: an ACL rule may deny
// the rest.
func readView(ctx context.Context, c *redis.Client, name string) (view, error) {
	// The address comes last, so it is no older than the rest. During a failover, SENTINEL MASTER
	// shows the old address with the new epoch.
	config := redis.NewCmd(ctx, "sentinel", "master", name)
	others := redis.NewCmd(ctx, "sentinel", "sentinels", name)
	replicas := redis.NewCmd(ctx, "sentinel", "replicas", name)
	address := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	_, failed := c.Pipelined(ctx, func(p redis.Pipeliner) error { return p.BatchProcess(ctx, config, others, replicas, address) })
	hostPort, err := address.Result()
	switch {
	case err != nil:
		return view{}, err
	case hostPort == nil && failed != nil: // a refused login
		return view{}, failed
	case len(hostPort) != 2 || hostPort[0] == "":
		return view{}, reason.Unexpected
	}

	v := view{master: net.JoinHostPort(hostPort[0], hostPort[1]), epoch: number(config.Val(), "config-epoch"), heard: 1}
	for _, other := range list(others.Val()) {
		if number(other, "last-hello-message") > maxSilence.Milliseconds() {
			v.silent++
		} else {
			v.heard++
		}
	}
	v.lacksReplica = slices.ContainsFunc(list(replicas.Val()), func(replica any) bool {
		return number(replica, "last-ok-ping-reply") > maxSilence.Milliseconds() || field(replica, "role-reported") == "master"
	})
	return v, nil
}

// number returns a numeric field; 0 if there is none.
func number(instance any, name string) int64 {
	n, _ := strconv.ParseInt(field(instance, name), 10, 64)
	return n
}

// field returns a value from a list of names and values; "" if there is none.
func field(instance any, name string) string {
	for pair := range slices.Chunk(list(instance), 2) {
		if len(pair) == 2 && pair[0] == name {
			value, _ := pair[1].(string)
			return value
		}
	}
	return ""
}

func list(reply any) []any {
	elements, _ := reply.([]any)
	return elements
}
