package voters

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// This is part of rule 3 (docs/safety.md): the marker names the server's run, which ends with a
// promotion. A master can become a replica, copy another master's data and be promoted again, all
// without closing a connection. The marker that it has then may be the one that our requests ask
// for, although locks have been lost on the way. Only INFO shows the promotion. So on a server that
// has replicas, a batch of requests ends with a master check, an INFO replication, and its grants
// count only if that still shows the run that we know. Only a batch that follows the last check
// very closely needs none.

// minFailbackTime is not enough time for a master to become a replica, copy the new master's data
// and be promoted again. A master check that is more recent than this makes another unnecessary.
const minFailbackTime = 5 * time.Millisecond

// MasterCheck returns the command to send after a batch that leaves now; give it to
// PassesMasterCheck once it is answered. It returns nil if the server cannot fail over, or if the
// last check is so fresh that the batch will probably be answered within minFailbackTime of it.
func (v *Voter) MasterCheck(now clock.Mono) redis.Cmder {
	if !v.cfg.mayFailOver(v.server) || now.Sub(v.masterCheckedAt) < minFailbackTime/2 {
		return nil
	}
	return redis.NewStringCmd(context.Background(), "info", "replication")
}

// NeedsMasterCheck returns whether a batch that left without a master check has taken so long that
// it needs one after all.
func (v *Voter) NeedsMasterCheck(now clock.Mono) bool {
	return v.cfg.mayFailOver(v.server) && now.Sub(v.masterCheckedAt) >= minFailbackTime
}

// PassesMasterCheck returns whether the votes of a batch count. They do not if the server's
// witnesses have not named it lately, or if the check shows another promotion, a replica, or
// replicas that have long been silent. asked is when the check left; a nil check means that none
// was needed.
func (v *Voter) PassesMasterCheck(check redis.Cmder, asked clock.Mono) bool {
	if v.StaleMaster() != nil {
		return false
	}
	if check == nil {
		return true
	}
	s := serverinfo.ParseReplication(check.(*redis.StringCmd).Val())
	// In a cluster the other masters are the server's witnesses.
	s.Replicas.Required = s.Replicas.Required && !v.server.Sharded

	// A master that has had no replica for an hour forgets its promotion. That is no new one.
	promotedAgain := s.Promoted != v.server.Promoted && s.Promoted != serverinfo.NoPromotion
	if s.NotMaster || s.SilentReplicas(v.cfg.Failover) != nil || promotedAgain {
		v.schedule.inspectSoon()
		return false
	}
	v.masterCheckedAt = asked
	return true
}

// DoubtServer says that the server has refused a write as a replaced master does. The node has a
// fault until a new connection has shown where its name leads now.
func (v *Voter) DoubtServer() {
	if v.fault == nil {
		v.fault, v.redial = reason.Text("it takes no writes: its replica may have been promoted"), true
		v.schedule.inspectSoon()
	}
}

// StaleMaster returns an error if the server may have been replaced more than F ago, because its
// witnesses have not named it since: the other masters of its cluster, or its replicas (rule 6). It
// also does so while a slot is not served, or a fail-back is suspected. Then none of the server's
// grants and renewals count.
func (v *Voter) StaleMaster() error {
	if err := v.slot.fault(); err != nil || !v.cfg.needsReplicaProbes(v.server) {
		return err
	}
	return v.prober.fault()
}

// mayFailOver returns whether a replica could replace the server, and the pool has to notice that.
func (cfg *config) mayFailOver(s serverinfo.Server) bool {
	return cfg.Mode() == Guarded && s.Replicated
}
