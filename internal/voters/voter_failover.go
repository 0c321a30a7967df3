package voters

import (
	"context"
	"maps"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// The steps by which a Voter notices that its server was replaced by a replica.

// tooShort is not enough time for a master to become a replica, copy the new master's data and be promoted again.
const minFailbackTime = 5 * time.Millisecond

// Proof returns a command to send after a batch. Its reply shows that the server is still in the run that we know. A master that was a
// replica for a moment keeps its connections, and its clients do not notice. A grant is no proof: the promoted server grants, too. Proof
// returns nil if the server has no replicas, or if the last proof is so fresh that nothing can have happened.
func (v *Voter) MasterCheck(now clock.Mono) redis.Cmder {
	if !v.cfg.mayFailOver(v.server) || now.Sub(v.masterCheckedAt) < minFailbackTime/2 {
		return nil
	}
	return redis.NewStringCmd(context.Background(), "info", "replication")
}

// NeedsProof returns whether a batch without a proof took so long that it needs one after all.
func (v *Voter) NeedsMasterCheck(now clock.Mono) bool {
	return v.cfg.mayFailOver(v.server) && now.Sub(v.masterCheckedAt) >= minFailbackTime
}

// Proven returns whether the votes of a batch count. asked is when the proof left; a nil proof means that none was needed.
func (v *Voter) PassesMasterCheck(proof redis.Cmder, asked clock.Mono) bool {
	if v.StaleMaster() != nil {
		return false
	}
	if proof == nil {
		return true
	}
	// A master that has had no replica for an hour forgets its promotion. That is no new one.
	s := serverinfo.ParseReplication(proof.(*redis.StringCmd).Val())
	s.Replicas.Required = s.Replicas.Required && !v.server.Sharded
	if s.NotMaster || s.SilentReplicas(v.cfg.Failover) != nil || s.Promoted != v.server.Promoted && s.Promoted != serverinfo.NoPromotion {
		v.schedule.inspectSoon()
		return false
	}
	v.masterCheckedAt = asked
	return true
}

// DoubtServer says that the server refuses writes: its replica may have been promoted.
func (v *Voter) DoubtServer() {
	if v.fault == nil {
		v.fault, v.redial = reason.Text("it takes no writes: its replica may have been promoted"), true
		v.schedule.inspectSoon()
	}
}

// StaleMaster returns an error if the server may have been replaced more than F ago. Then none of its grants and renewals count.
func (v *Voter) StaleMaster() error {
	if err := v.slot.fault(); err != nil || !v.cfg.needsReplicaProbes(v.server) {
		return err
	}
	return v.prober.fault()
}

// keepReplicaLease renews the lease if that is due, and takes the vote of a master without one. It returns false if the connection broke.
func (v *Voter) probeReplicas(c Conn) bool {
	prober := &v.prober
	if !v.cfg.needsReplicaProbes(v.server) {
		prober.reset()
		return true
	}
	due := v.fault == nil && prober.expiredUnnoticed() || v.cfg.Clock.Mono() >= prober.nextAt
	if due && (!prober.probe(c) || !v.applyResyncs(c)) {
		return false
	}
	v.reporter.advise(prober.noWait)
	if fault := prober.fault(); fault != nil && v.fault == nil && !prober.awaitsAcks() {
		v.fault, v.redial = fault, true
		if prober.countRedial() {
			v.schedule.inspectSoon()
		}
	}
	return true
}

// checkResyncs applies rule 2 of failback.go to the last heartbeat. It returns false if the connection broke.
func (v *Voter) applyResyncs(c Conn) bool {
	stage := v.marker.stage()
	if v.prober.takeFailback() && !stage.needsNonce() {
		v.reporter.advise(reasonResynced)
		v.gate.update(v.node, (*nodeEntry).invalidateMarker)
		v.chooseMarker()
	}

	// Store harmless counts, so that replicas which restart in turn do not add up. A new marker brings the counts with it.
	if v.prober.resyncs == nil || v.fault != nil || stage != hasVote && stage != hasNonce || v.table.isMarkerInvalid(v.node) || !v.marker.isOurs() {
		return true
	}
	store := v.prober.storeResyncs()
	return c.Exchange(store)
}

// withResyncs adds the counts, if there are any, to the fields that are written with a marker.
func withResyncs(fields map[string]string, counts protocol.StoredResyncs) map[string]string {
	all := map[string]string{}
	maps.Copy(all, fields)
	maps.Copy(all, counts)
	return all
}

// mayFailOver returns whether a replica could replace the server, and the pool has to notice that.
func (cfg *config) mayFailOver(s serverinfo.Server) bool { return cfg.Guard > 0 && s.Replicated }

// needsReplicaLease returns whether a server counts only while its replicas follow. Without min-replicas-to-write it is meant to go on alone.
func (cfg *config) needsReplicaProbes(s serverinfo.Server) bool {
	return cfg.Guard > 0 && cfg.Failover > 0 && s.Replicas.Required && s.Fault == nil
}

// replicaTerm returns how long a replica lease lasts.
func (cfg *config) replicaTerm() time.Duration { return max(cfg.Failover, serverinfo.MinFailover) }
