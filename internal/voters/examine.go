package voters

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// This file serves Pool.Check, and so redlock doctor: it tells an operator whether each node votes,
// and if not, what to do. Examine looks at each server through a connection of its own, and Judge
// then combines the findings. Neither changes a marker.

// Finding is what a server looks like to an operator.
type Finding struct {
	// Set by Judge.
	Why       error // why it has no vote, and what to do; nil if it votes
	Disagrees bool  // it belongs to clients with other settings
	Seat      int   // its seat in the roster, counted from 1; 0 if it has none
	Contended bool  // another server has claimed its seat

	Advice []error       // what to change although it votes
	Needed []redis.Cmder // the commands of the inspection without which it has no vote

	serverinfo.Summary

	inspectionResult
	persistence persistence
	serverTime  int64 // in microseconds since 1970; 0 if it was not read
	// stamps are the stored stamps, which tell when the restart delays of its nonce and its claim
	// began.
	stamps  [delayKinds]string
	stamped bool // the stamp of its nonce is valid. Set by Judge
}

const reasonNoInfo = reason.Text("its user may not run INFO, so its eviction policy was not checked: grant it +info")

// Examine looks at node i's server, given its replies to Inspection and, for a slot, the census
// that has led to it. It changes no marker. It takes up to a few seconds, or until c breaks.
func (vs *Voters) Examine(i int, c Exchanger, inspection []redis.Cmder, at cluster.Location) *Finding {
	f := &Finding{inspectionResult: vs.cfg.parseInspection(i, inspection), Needed: inspection}
	info := inspection[0].(*redis.StringCmd)

	// 1. Without a guard, a server votes even if it refuses INFO. The inspection has not read the
	// marker then, but the lock script would.
	if vs.Mode() == BestEffort {
		if f.Needed = inspection[1:]; reason.IsDenied(info.Err()) {
			f.Advise(reasonNoInfo)
		}
	}
	if marker := protocol.ReadMarker(vs.KeysOf(i).State()); vs.Mode() == BestEffort && c.ExchangeBlocking(0, marker) {
		f.inspectionResult = f.withState(protocol.ParseState([]redis.Cmder{marker}))
	}

	// 2. Ask its witnesses: the other masters of its cluster, or its replicas.
	f.fault = cmp.Or(f.fault, vs.cfg.tooFewWitnessesIn(f.inspectionResult, at, vs.cfg.Failover))
	if vs.cfg.needsReplicaProbes(f.server) {
		f.examineReplicas(c, replicaProber{cfg: vs.cfg, node: i}, vs.Failover)
	}

	// 3. Read what Judge needs to tell how much is left of a restart delay.
	now, stamps := vs.cfg.timeAndStamps(i, vs.cfg.nonceWatch(f.stored.Marker, f.server))
	if vs.Mode() == Guarded && f.fault == nil && c.ExchangeBlocking(0, now, stamps[forMarker], stamps[forSeat]) && now.Err() == nil {
		f.serverTime, f.stamps = now.Val().UnixMicro(), [...]string{stamps[forMarker].Val(), stamps[forSeat].Val()}
	}

	// 4. Collect the advice.
	if f.persistence = vs.cfg.persistenceOf(i, f.server, configUnasked); f.persistence.hasQuestion() {
		f.persistence.config = askForConfig(c)
	}
	f.Summary = serverinfo.Summarize(info.Val())
	if f.server.Fault == nil { // a fault may say the same
		f.Advise(f.MemoryAdvice())
	}
	f.Advice = append(f.Advice, vs.cfg.adviceFor(f.server)...)
	if vs.cfg.needsReplicaProbes(f.server) && f.fault == nil {
		f.Advise(f.server.AdviceOnSingleReplica())
	}
	return f
}

// examineReplicas finds out with a new prober whether a master's replicas follow it. If they do, it
// checks that the master's min-replicas settings fit the failover time, provided that our user may
// read them.
func (f *Finding) examineReplicas(c Exchanger, prober replicaProber, failover time.Duration) {
	prober.setServer(f.inspectionResult, prober.cfg.Now())
	prober.probeUntilAcked(c)
	f.Advise(prober.noWait)
	config := redis.NewMapStringStringCmd(context.Background(), "config", "get", "min-replicas-*")
	if fault := prober.fault(); fault != nil {
		f.fault = cmp.Or(f.fault, fault)
	} else if !f.server.Followed && c.ExchangeBlocking(0, config) {
		f.Advice = append(f.Advice, prober.replicas.AdviceOnConfig(config.Val(), failover)...)
	}
}

// Advise adds to Advice, unless what is nil.
func (f *Finding) Advise(what error) {
	if what != nil {
		f.Advice = append(f.Advice, what)
	}
}

// Refused records why the server refuses the commands of a lock, if it does. That takes the place
// of what the inspection has found, unless the refusal is only a symptom: of a kind of server that
// never votes, or of a slot that is not served.
func (f *Finding) Refused(why error) {
	f.fault = f.server.Misuse.Explain(cmp.Or(f.server.Fault, f.slotFault, why, f.fault))
}

// Forbidden is Refused for missing ACL permissions. They are shown even beside another cause, so
// that one check lists all there is to do.
func (f *Finding) Forbidden(why error) {
	if f.Refused(why); f.fault != why {
		f.Advise(why)
	}
}

// Judge decides for each node whether it votes, and completes its finding. findings has nil for a
// node that did not answer. Judge has no rules of its own: it asks those of an imaginary new pool
// that has seen the findings (dryRun). What this pool has seen of clocks and restart delays counts
// for more.
func (vs *Voters) Judge(findings []*Finding) {
	dry := newDryRun(vs.cfg, findings, vs.settings.quarantineUntil.Load(), !vs.times.ignoreStamps.Load())
	for i, f := range findings {
		if f == nil {
			continue
		}
		f.Disagrees, f.Why = dry.settings.authors[i].isForeign(), f.fault

		// The server's own fault comes first, and then this pool's reason, which knows how long a
		// delay lasts. But if this pool holds the node unfit, that may be out of date: an idle pool
		// does not look, and the server may have been repaired since.
		if vs.Unfit(i) == nil {
			f.Why = cmp.Or(f.Why, vs.Why(i))
		}
		unseated := dry.explainSeat(i)
		if f.Contended {
			f.Why = cmp.Or(f.fault, unseated)
		}
		f.Why = cmp.Or(f.Why, dry.explainMarker(i), unseated, dry.explainQuarantine())
		if vs.Mode() == BestEffort {
			f.Advise(f.server.Misuse.Advice(f.Why))
		}
		f.Advise(vs.cfg.sharedMasterAdvice(i, func(j int) string { return dry.table.nodes[j].process }))
	}
	vs.cfg.adviseOnHolds(findings)
}
