package voters

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// A node may be a hash slot of a Redis Cluster. Its server is the slot's master, so a slot that moves is in a new run. But a cluster can
// also lose keys within a run, and have two masters for a slot. integration/model/cluster*.go finds two owners without each of these rules.
// With n masters:
//
//  1. A slot that migrates has no vote, and its marker is voided: an abandoned migration may leave it without its locks. The wait begins
//     when the slot is stable.
//  2. A master counts for F after a census in which n/2 other masters have named it, see package cluster. With two or more masters that
//     takes the place of min-replicas-to-write. cluster-node-timeout is no such bound, nor is pong-recv: a pong may have waited in a
//     socket while the master was frozen.
//  3. A master begins its wait, and bridges locks, only once (n+1)/2 other masters have named it. Then the old one cannot have n/2.
//  4. A further slot gets its vote only once some slot votes under our settings.
//
// Rule 3 relies on witnesses that stay. So we assume that a replaced master is stopped, or hears of its successor, before another shard
// fails over. To guess at a breach from the servers that are silent in CLUSTER NODES would stop locks after ordinary crashes, which look the same.
//
// A replaced master can also win its slot back, by raising its epoch before it hears of its successor. A client that sees that voids the
// marker, see failback.go. To make the epoch part of the run would be safe without one, but each resharding would cost all votes.
//
// Without a restart guard none of the rules applies: the node only follows the slot's master.
//
// This file has the rules, slotmaster.go the state, and voter_slot.go the steps.

const (
	reasonSlotMoved   = reason.Text("its slot has moved to another master, which has to sit out the restart guard if there is one")
	reasonMigrating   = reason.Text("its slot is migrating: no vote until that ends, and for a wait after it. When you reshard, leave the votes' slots in place")
	reasonClusterDown = reason.Text("the cluster is down, or this master is cut off: bring the missing master back, or promote its replica")
	reasonFirstSlot   = reason.Text("no slot votes yet: the first one has to, for clients with another number of votes would be seen only there")
)

// shard is what an inspection has shown of a slot's master.
type clusterInfo struct {
	id        string
	masters   []string // by ID
	migrating bool
}

// readSlot adds what the reply to CLUSTER NODES shows of a slot. refusal is why the marker could not be read, or nil.
func readSlot(got inspectionResult, slot protocol.Slot, nodes *redis.StringCmd, refusal error) inspectionResult {
	seen, err := cluster.ParseView(nodes.Val())
	if nodes.Err() != nil {
		err = cluster.Refusal(nodes.Err())
	}
	if err != nil {
		got.fault = cmp.Or(got.fault, err)
		return got
	}
	got.cluster = clusterInfo{id: seen.Self, masters: seen.MasterIDs(), migrating: seen.IsMigrating(slot.Number)}
	if len(seen.Masters) > 1 {
		got.server.Sharded, got.server.Replicas.Required = true, false
	}
	switch owner, _ := seen.Owner(slot.Number); {
	case got.server.Demoted, got.fault == nil && owner.ID != seen.Self:
		got.fault, got.slotFault, got.cluster.migrating = nil, reasonSlotMoved, false
	case got.cluster.migrating:
		got.slotFault = reasonMigrating
	default:
		got.slotFault = slotError(refusal)
	}
	got.fault, got.redial = cmp.Or(got.fault, got.slotFault), got.slotFault == reasonSlotMoved
	return got
}

// despiteMigration takes back rule 1. The server itself refuses the requests for which it lacks a key.
func (got inspectionResult) ignoreMigration() inspectionResult {
	if got.cluster.migrating = false; got.fault == reasonMigrating {
		got.fault, got.slotFault = nil, nil
	}
	return got
}

// slotError returns why a server refuses a slot's keys for now; nil for other errors.
func slotError(err error) error {
	if err == nil {
		return nil
	}
	switch code, _, _ := strings.Cut(err.Error(), " "); code {
	case "MOVED":
		return reasonSlotMoved
	case "ASK", "TRYAGAIN":
		return reasonMigrating
	case "CLUSTERDOWN":
		return reasonClusterDown
	}
	return nil
}

// witnesses returns when the other masters were asked that have named this one. Only those count that it knows as
// masters: another may be a replaced one.
func (ci clusterInfo) witnesses(at cluster.Location) (asked []clock.Instant) {
	for id, when := range at.Witnesses {
		if at.ID == ci.id && slices.Contains(ci.masters, id) {
			asked = append(asked, when)
		}
	}
	return asked
}

// toCount and toBegin return how many witnesses rules 2 and 3 take.
func (ci clusterInfo) witnessesToCount() int      { return len(ci.masters) / 2 }
func (ci clusterInfo) witnessesToBeginDelay() int { return (len(ci.masters) + 1) / 2 }

// needsWitnesses returns whether other masters are our evidence that this one has not been replaced.
func (cfg *config) needsWitnesses(ci clusterInfo) bool {
	return cfg.Guard > 0 && cfg.Failover > 0 && len(ci.masters) > 1
}

// unwitnessed returns an error if so many witnesses are too few for a master that has this standing.
func (cfg *config) tooFewWitnesses(ci clusterInfo, have int, stage markerStage) error {
	need := ci.witnessesToCount()
	if stage < cleared {
		need = ci.witnessesToBeginDelay()
	}
	if !cfg.needsWitnesses(ci) || have >= need {
		return nil
	}
	lacks := fmt.Sprintf("%d of the %d other masters must confirm that its master owns the slot: bring back each dead master, or promote its replica",
		need, len(ci.masters)-1)
	if stage < cleared {
		return reason.Text("its wait cannot begin yet: " + lacks)
	}
	return reason.Text(lacks)
}

// unwitnessedBy is unwitnessed for a single census.
func (cfg *config) tooFewWitnessesIn(got inspectionResult, at cluster.Location, now clock.Instant) error {
	recent := slices.DeleteFunc(got.cluster.witnesses(at), func(asked clock.Instant) bool { return clock.Elapsed(asked, now) >= cfg.Failover })
	return cfg.tooFewWitnesses(got.cluster, len(recent), cfg.stageOf(got.stored.Marker, got.server.Run))
}

// sharedMaster returns what to do if an earlier node's slot is on the master of node i; nil if none is. process returns what Identify
// does for a node.
func (cfg *config) sharedMasterAdvice(i int, process func(i int) string) error {
	master := func(j int) string { return strings.TrimSuffix(process(j), cfg.Slot(j).Tag) }
	for j := range cfg.Slot(i).Vote {
		if master(j) != "" && master(j) == master(i) {
			return reason.Format("it shares its master with slot %d, so one failure costs both votes: move slot %d to a master that has no vote",
				cfg.Slot(j).Number, cfg.Slot(i).Number)
		}
	}
	return nil
}
