package drill

import (
	"fmt"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// drillPrefix begins all keys of drills. Drills have short restart guards, and the user's locks
// must not get these.
const drillPrefix = "lock:drill:"

// keyspace has the settings that all clients of a drill must share. Each keyspace has its own
// prefix, so drills with other settings can use the same nodes.
type keyspace struct {
	Nodes    int
	Guard    time.Duration // WithRestartGuard of the clients
	Failover time.Duration // WithFailover of the clients; 0: the nodes have no replicas
	Salt     int           // chooses the slots in a cluster; 0 elsewhere
}

func (k keyspace) keys() protocol.Keyspace {
	name := fmt.Sprintf("%s%d-%v", drillPrefix, k.Nodes, k.Guard)
	if k.Failover > 0 {
		name += "-" + k.Failover.String()
	}
	if k.Salt > 0 {
		name += fmt.Sprintf("-%d", k.Salt)
	}
	return protocol.Keyspace(name + ":")
}

// onSlotsOf returns k with a salt that gives it the same slots in a cluster as the services'
// prefix. So the drill's faults hit their shards, however the slots are spread. About one salt in
// 16384 fits.
func (k keyspace) onSlotsOf(services protocol.Keyspace) keyspace {
	for k.Salt = 1; k.keys().FirstSlot() != services.FirstSlot(); {
		k.Salt++
	}
	return k
}

// options returns the pool's options for a client of the keyspace. The library logs nothing,
// because the drill prints the events.
func (k keyspace) options() []redlock.Option {
	return []redlock.Option{redlock.WithKeyPrefix(string(k.keys())), redlock.WithRestartGuard(k.Guard), redlock.WithFailover(k.Failover),
		redlock.WithLogger(nil)}
}

// voteDelay returns how long a node has no vote after it has lost its data.
func (k keyspace) voteDelay() time.Duration { return k.Guard + k.Failover }

// checkAccess returns what to grant if an ACL refuses the drill's keys. The library's error would
// point to redlock doctor, which checks the user's own prefix. A drill needs no channels.
func (s *scenarioRun) checkAccess() error {
	o, real := s.nodes.(*userNodes)
	if !real {
		return nil
	}
	defer s.timeline.await("the nodes to answer", 0)()
	for i := range o.Len() {
		_, err := o.hasKey(s.ctx, i, s.keyspace.keys().State())
		if !reason.DeniesAccess(err) {
			continue
		}
		pattern := drillPrefix + "*"
		if o.Targets[i].Slot.InCluster() {
			pattern = "{*}" + pattern
		}
		return fmt.Errorf("NOPERM: the user of node %d may not use the drill's keys: add ~%s to its ACL rule on each server",
			i+1, pattern)
	}
	return nil
}
