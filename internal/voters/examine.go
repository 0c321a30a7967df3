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

// Finding is what a server looks like to an operator.
type Finding struct {
	Why       error   // why it has no vote, and what to do; nil if it votes. Set by Judge, like the next three
	Disagrees bool    // it belongs to clients with other settings
	Seat      int     // counted from 1; 0 if it has none
	Contended bool    // another server has claimed its seat
	Advice    []error // what to change although it votes

	Needed []redis.Cmder // the commands of the inspection without which it has no vote

	serverinfo.Summary

	inspectionResult
	serverTime int64 // its time; 0 if it is not read
	stamps     [delayKinds]string
	stamped    bool // the stamp of its nonce counts. Set by Judge
}

const reasonNoInfo = reason.Text("its user may not run INFO, so its eviction policy was not checked: grant it +info")

// Examine looks at node i's server, given its replies to Inspection and, for a slot, who has named it. It changes no marker. It takes up to
// a few seconds, or until c breaks.
func (vs *Voters) Examine(i int, c Exchanger, inspection []redis.Cmder, at cluster.Location) *Finding {
	f := &Finding{inspectionResult: vs.cfg.parseInspection(i, inspection), Needed: inspection}
	info := inspection[0].(*redis.StringCmd)
	if vs.Guard == 0 {
		if f.Needed = inspection[1:]; reason.IsDenied(info.Err()) {
			f.Advise(reasonNoInfo)
		}
	}
	if marker := protocol.ReadMarker(vs.KeysOf(i).State()); vs.Guard == 0 && c.ExchangeBlocking(0, marker) {
		f.inspectionResult = f.withState(protocol.ParseState([]redis.Cmder{marker}))
	}
	f.fault = cmp.Or(f.fault, vs.cfg.tooFewWitnessesIn(f.inspectionResult, at, vs.Clock.Now()))
	if vs.cfg.needsReplicaProbes(f.server) {
		f.examineReplicas(c, replicaProber{cfg: vs.cfg, node: i}, vs.Failover)
	}
	now, stamps := vs.cfg.timeAndStamps(i, vs.cfg.nonceWatch(f.stored.Marker, f.server))
	if vs.Guard > 0 && f.fault == nil && c.ExchangeBlocking(0, now, stamps[forMarker], stamps[forSeat]) && now.Err() == nil {
		f.serverTime, f.stamps = now.Val().UnixMicro(), [...]string{stamps[forMarker].Val(), stamps[forSeat].Val()}
	}
	f.Summary = serverinfo.Summarize(info.Val())
	if f.server.Fault == nil { // which may say the same
		f.Advise(f.MemoryAdvice())
	}
	f.Advice = append(f.Advice, vs.cfg.adviceFor(f.server)...)
	return f
}

// examineReplicas finds out whether a master's replicas follow it, and whether its min-replicas settings fit, if our user may read them.
func (f *Finding) examineReplicas(c Exchanger, prober replicaProber, failover time.Duration) {
	prober.replicas = f.server.Replicas
	prober.probeUntilAcked(c)
	f.Advise(prober.noWait)
	config := redis.NewMapStringStringCmd(context.Background(), "config", "get", "min-replicas-*")
	if fault := prober.fault(); fault != nil {
		f.fault = cmp.Or(f.fault, fault)
	} else if c.ExchangeBlocking(0, config) {
		f.Advice = append(f.Advice, prober.replicas.AdviceOnConfig(config.Val(), failover)...)
	}
}

// Advise adds to Advice, unless what is nil.
func (f *Finding) Advise(what error) {
	if what != nil {
		f.Advice = append(f.Advice, what)
	}
}

// Refused records why the server refuses the commands of a lock, if it does. For a kind of server that never votes, that is only a symptom.
func (f *Finding) Refused(why error) { f.fault = cmp.Or(f.server.Fault, f.slotFault, why, f.fault) }

// Forbidden is Refused for missing ACL permissions. They are shown even beside another cause, so that one check lists all there is to do.
func (f *Finding) Forbidden(why error) {
	if f.Refused(why); f.fault != why {
		f.Advise(why)
	}
}

// Judge decides for each node whether it votes. findings has nil for a node that did not answer. Judge has no rules of its own: it asks those
// of a new pool that has seen the findings. What this pool has seen of clocks and waits counts for more.
func (vs *Voters) Judge(findings []*Finding) {
	dry := newDryRun(vs.cfg, findings, vs.settings.quarantineUntil.Load(), !vs.times.ignoreStamps.Load())
	for i, f := range findings {
		if f == nil {
			continue
		}
		f.Disagrees, f.Why = dry.settings.authors[i].isForeign(), f.fault
		if vs.Unfit(i) == nil { // or else it may have been repaired since, for an idle pool does not look
			f.Why = cmp.Or(f.Why, vs.Why(i)) // it knows for how long
		}
		unseated := dry.explainSeat(i)
		if f.Contended {
			f.Why = cmp.Or(f.fault, unseated)
		}
		f.Why = cmp.Or(f.Why, dry.explainMarker(i), unseated, dry.explainQuarantine())
		f.Advise(vs.cfg.sharedMasterAdvice(i, func(j int) string { return dry.table.nodes[j].process }))
	}
}
