package voters

import (
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// Rule 6 (docs/safety.md) for a pool's only node if it lacks min-replicas-to-write, as a stock Redis
// does. Nothing stops such a master when a partition parts it from its replicas, and no other node
// outvotes it. So it is probed as in failover_replicas.go, from when it first has a replica:
//
//	no replica in this run ---> a replica is online ---> the replicas have left
//	votes, and is not probed    probed, and recorded     probed, by the record: no vote after F
//
// A server without a replica cannot be replaced, so a successor goes on alone. The record
// (protocol.Following) is on the server, so that it reaches pools that start during a partition, and
// so that an operator can remove it for all pools.
//
// Nobody has prepared such a server for the rule, so ordinary events must cost it no vote. It is
// probed twice as often, for a term has to outlast a replica's restart and Redis's pause of 5 s
// before a full copy. A new pool takes over the term that the record shows. And the replicas'
// resynchronisations are no reason for a restart delay.

// watchesFollowing returns whether the rule applies to the pool's node.
func (cfg *config) watchesFollowing() bool {
	return cfg.Mode() == Guarded && cfg.Failover > 0 && len(cfg.Nodes) == 1
}

// IsFollowed returns whether a master counts only while a replica follows it, although it lacks
// min-replicas-to-write. stored has its record.
func IsFollowed(s serverinfo.Server, stored protocol.StoredResyncs) bool {
	_, recorded := protocol.ParseFollowing(stored, s.Run)
	return !s.Replicas.Required && !s.Sharded && (recorded || s.Replicas.Promotable)
}

// setServer takes an inspection of the prober's run, whose commands left at asked.
//
// A master that has had no replica until then has no successor, which is all that an acknowledged
// probe shows. So its term is renewed, and its first replica makes no request wait for a probe.
func (p *replicaProber) setServer(got inspectionResult, asked clock.Instant) {
	s := got.server
	if !p.cfg.needsReplicaProbes(s) {
		p.reset()
		if p.cfg.watchesFollowing() && got.extent == readAll && got.fault == nil && !s.Sharded {
			p.term.Renew([]clock.Instant{asked}, 1)
		}
	}
	if p.replicas, p.followedRun = s.Replicas, ""; s.Followed {
		p.followedRun = s.Run
	}
}

// inheritTerm renews the term by the record, which a probe has read after began. serverTime is the
// master's, read after the record; zero if that has failed.
//
// The record's age is taken by the later of that time and ours, so that one clock that is set back
// prolongs no term.
func (p *replicaProber) inheritTerm(stored protocol.StoredResyncs, began clock.Instant, serverTime time.Time) {
	record, ok := protocol.ParseFollowing(stored, p.followedRun)
	age := max(serverTime.Sub(record.At), p.cfg.Clock.Wall().Sub(record.At))
	if ok && !record.At.After(serverTime) && age < p.cfg.replicaTerm() {
		p.term.Renew([]clock.Instant{began.Earlier(age)}, 1)
	}
}

// nextRecord returns the fields that bring the record up to date; nil if it is. The time moves in
// steps of at least a second, so that a large fleet writes little.
//
// A replica is recorded even if it has acknowledged nothing: the partition may have begun already.
// But no pool writes without a replica, or it would undo an operator's removal of the record.
func (p *replicaProber) nextRecord(stored protocol.StoredResyncs, serverTime time.Time) protocol.StoredResyncs {
	next := protocol.Following{Run: p.followedRun}
	if left := p.termLeft(); left > 0 && !serverTime.IsZero() {
		next.At = serverTime.Add(left - p.cfg.replicaTerm())
	}
	last, ok := protocol.ParseFollowing(stored, p.followedRun)
	isCurrent := ok && next.At.Sub(last.At) < time.Second && (serverTime.IsZero() || !last.At.After(serverTime))
	if isCurrent || !p.replicas.Promotable {
		return nil
	}
	return next.Fields()
}

// desertedError is the fault of a followed master that lists no replica.
func (p *replicaProber) desertedError() error {
	return reason.Text("its replicas have left, and one may have been promoted: bring one back, or if they were removed for good, run " +
		protocol.ForgetFollowing(p.stateKey()))
}
