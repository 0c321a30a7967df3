package drill

import (
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
)

// drillPrefix begins all keys of drills. Drills have short restart guards, and the user's locks must not get these.
const drillPrefix = "lock:drill:"

// keyspace has the settings that all clients of a drill must share. Each keyspace has its own prefix, so drills with other settings can use
// the same nodes.
type keyspace struct {
	Nodes    int
	Guard    time.Duration // WithRestartGuard of the clients
	Failover time.Duration // WithFailover of the clients; 0: the nodes have no replicas
}

func (k keyspace) keys() protocol.Keyspace {
	name := fmt.Sprintf("%s%d-%v", drillPrefix, k.Nodes, k.Guard)
	if k.Failover > 0 {
		name += "-" + k.Failover.String()
	}
	return protocol.Keyspace(name + ":")
}

// options returns the pool's options for a client of the keyspace. The library logs nothing, because the drill prints the events.
func (k keyspace) options() []redlock.Option {
	return []redlock.Option{redlock.WithKeyPrefix(string(k.keys())), redlock.WithRestartGuard(k.Guard), redlock.WithFailover(k.Failover),
		redlock.WithLogger(nil)}
}

// voteDelay returns how long a node has no vote after it has lost its data.
func (k keyspace) voteDelay() time.Duration { return k.Guard + k.Failover }
