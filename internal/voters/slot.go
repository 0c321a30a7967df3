package voters

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// A node may be a hash slot of a Redis Cluster. Its server is the slot's master, so a slot that
// moves is in a new run, and gets a restart delay like any other. But a cluster can also lose keys
// within a run, and have two masters for a slot. A pool therefore takes a census: it asks the
// masters who owns the slot (package cluster). Those that name another master are its witnesses.
// With n masters:
//
// Rule 5 (docs/safety.md): a migration that is abandoned may leave the slot without some of its
// locks, but with its marker. So a slot that migrates has no vote, and its marker is invalidated.
// The restart delay begins when the slot is stable.
//
// Rule 6: a replaced master that is frozen or cut off goes on serving its slots. So a master counts
// only for F after a census in which n/2 other masters have named it. With two or more masters that
// takes the place of min-replicas-to-write. cluster-node-timeout is no such bound, nor is
// pong-recv: a pong may have waited in a socket while the master was frozen.
//
// Rule 7: a new master begins its restart delay, and bridges locks, only once (n+1)/2 other masters
// have named it. Then too few are left to give the old one its n/2. That relies on witnesses that
// stay, so we assume that a replaced master is stopped, or hears of its successor, before another
// shard fails over (assumption 8). To guess at a breach from the servers that are silent in CLUSTER
// NODES would stop locks after ordinary crashes, which look the same.
//
// A further slot gets its vote only once some slot votes under our settings, see
// settingsCheck.requireFirstSlotLocked.
//
// integration/model/cluster*.go finds two owners if that condition is left out, or any one of the
// three rules above.
//
// A replaced master can also win its slot back, by raising its epoch before it hears of its
// successor. A client that sees that invalidates the marker, see failback.go. To make the epoch
// part of the run would be safe without such a client, but each resharding would cost all votes.
//
// Without a restart guard none of this applies: the node only follows the slot's master.
//
// This file has the conditions, slot_master.go the state, and slot_steps.go the steps.

// Why a slot has no vote.
const (
	reasonSlotMoved   = reason.Text("its slot has moved to another master, which has no vote for the restart delay, if there is one")
	reasonMigrating   = reason.Text("its slot is migrating: no vote until that ends, and for the restart delay after it. When you reshard, leave the votes' slots in place")
	reasonClusterDown = reason.Text("the cluster is down, or this master is cut off: bring the missing master back, or promote its replica. " +
		"With cluster-require-full-coverage yes, one shard without a master stops all")
	reasonFirstSlot = reason.Text("no slot votes yet: the first one has to, for clients with another number of votes would be seen only there")
)

// clusterInfo is what an inspection has shown of a slot's master and its cluster.
type clusterInfo struct {
	id        string   // the server's ID in the cluster; "" if CLUSTER NODES was not read
	masters   []string // the IDs of all masters that it knows
	migrating bool     // the slot is being migrated
}

// readSlot adds to an inspection's result what the reply to CLUSTER NODES shows: whether the server
// still owns the slot, and whether the slot is migrating. refusal is why the marker could not be
// read, or nil; it may tell that the server does not serve the slot.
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

	// Where there are other masters, they are the witnesses, and the replicas need no probes.
	if len(seen.Masters) > 1 {
		got.server.Sharded, got.server.Replicas.Required = true, false
	}

	switch owner, _ := seen.Owner(slot.Number); {
	case got.server.Demoted, got.fault == nil && owner.ID != seen.Self:
		// To have become a replica is no lasting fault in a cluster: the slot has a new master, to
		// which the node redials.
		got.fault, got.slotFault, got.cluster.migrating = nil, reasonSlotMoved, false
	case got.cluster.migrating:
		got.slotFault = reasonMigrating
	default:
		got.slotFault = SlotError(refusal)
	}
	got.fault, got.redial = cmp.Or(got.fault, got.slotFault), got.slotFault == reasonSlotMoved
	return got
}

// ignoreMigration takes back what readSlot has held against a migrating slot. It is for a pool
// without a guard, which goes on using the slot: the server itself refuses the requests for which
// it lacks a key.
func (got inspectionResult) ignoreMigration() inspectionResult {
	if got.cluster.migrating = false; got.fault == reasonMigrating {
		got.fault, got.slotFault = nil, nil
	}
	return got
}

// SlotError translates an error by which a cluster's server refuses a slot's keys for now. It
// returns nil for any other error.
func SlotError(err error) error {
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

// witnesses returns, for each other master that has named this server in the census at, when it was
// asked. Only those count that the server itself knows as masters: another may be a replaced one.
func (ci clusterInfo) witnesses(at cluster.Location) (asked []clock.Instant) {
	for id, when := range at.Witnesses {
		if at.ID == ci.id && slices.Contains(ci.masters, id) {
			asked = append(asked, when)
		}
	}
	return asked
}

// witnessesToCount returns how many other masters must have named a master within F for its answers
// to count (rule 6).
func (ci clusterInfo) witnessesToCount() int { return len(ci.masters) / 2 }

// witnessesToBeginDelay returns how many other masters must have named a new master before its
// restart delay begins (rule 7).
func (ci clusterInfo) witnessesToBeginDelay() int { return (len(ci.masters) + 1) / 2 }

// needsWitnesses returns whether other masters are our evidence that this one has not been
// replaced. They are not if it is the only master, or if the pool has no guard or expects no
// failovers.
func (cfg *config) needsWitnesses(ci clusterInfo) bool {
	return cfg.Mode() == Guarded && cfg.Failover > 0 && len(ci.masters) > 1
}

// tooFewWitnesses returns an error if have witnesses are too few for a master whose marker is at
// this stage. One that still has a restart delay to sit out needs those of rule 7, and any other
// those of rule 6.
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
		return reason.Text("its restart delay cannot begin yet: " + lacks)
	}
	return reason.Text(lacks)
}

// tooFewWitnessesIn is tooFewWitnesses for a caller that has only one inspection and one census.
// Witnesses that were asked maxAge ago or earlier do not count.
func (cfg *config) tooFewWitnessesIn(got inspectionResult, at cluster.Location, maxAge time.Duration) error {
	now := cfg.Clock.Now()
	recent := slices.DeleteFunc(got.cluster.witnesses(at), func(asked clock.Instant) bool { return clock.Elapsed(asked, now) >= maxAge })
	return cfg.tooFewWitnesses(got.cluster, len(recent), cfg.stageOf(got.stored.Marker, got.server.Run))
}

// sharedMasterAdvice returns what to do if an earlier node's slot is on the same master as node
// i's; nil if none is. Both slots vote, but one failure costs both. process returns a node's run_id
// with its slot's tag, or "" for a node that is to be left out.
func (cfg *config) sharedMasterAdvice(i int, process func(i int) string) error {
	master := func(j int) string { return strings.TrimSuffix(process(j), cfg.Slot(j).Tag) }
	for j := range cfg.Slot(i).Index {
		if master(j) != "" && master(j) == master(i) {
			return reason.Format("it shares its master with slot %d, so one failure costs both votes: move slot %d to a master that has no vote",
				cfg.Slot(j).Number, cfg.Slot(i).Number)
		}
	}
	return nil
}

// sharedMasterAdvice is config.sharedMasterAdvice among the nodes that vote. For a node that is no
// slot, or the first one, it takes no mutex.
func (t *nodeTable) sharedMasterAdvice(i int) error {
	if t.cfg.Slot(i).Index == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cfg.sharedMasterAdvice(i, func(j int) string {
		if t.nodes[j].state != voting {
			return ""
		}
		return t.nodes[j].process
	})
}
