package voters

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// Finding is what a server looks like to an operator.
type Finding struct {
	Why       error   // why it has no vote, and what to do; nil if it votes. Set by Judge, like the next three
	Disagrees bool    // it belongs to clients with other settings
	Seat      int     // counted from 1; 0 if it has none
	Contended bool    // another server has claimed its seat
	Advice    []error // what to change although it votes

	Version   string // "redis 7.0.15"
	Role      string // "master"
	Replicas  int
	Memory    int64 // bytes in use
	MaxMemory int64 // bytes that it may use; 0: no limit
	Uptime    time.Duration

	view
	micros  int64 // its time; 0 if it is not read
	stamps  [waitKinds]string
	stamped bool // the stamp of its nonce counts. Set by Judge
}

// Examine looks at node i's server, given its replies to Inspection and, for a slot, who has named it. It changes no marker. It takes up to
// a few seconds, or until c breaks.
func (vs *Voters) Examine(i int, c Exchanger, inspection []redis.Cmder, at cluster.Location) *Finding {
	f := &Finding{view: vs.read(i, inspection)}
	if marker := protocol.ReadMarker(vs.KeysOf(i).State()); vs.Guard == 0 && c.ExchangeBlocking(0, marker) {
		f.view = f.withState(protocol.ParseState([]redis.Cmder{marker}))
	}
	f.fault = cmp.Or(f.fault, vs.unwitnessedBy(f.view, at))
	if vs.needsMandate(f.server) {
		vs.examineReplicas(i, c, f)
	}
	now, stamps := vs.timeAndStamps(i, vs.watchOf(f.stored.Marker, f.server))
	if vs.Guard > 0 && f.fault == nil && c.ExchangeBlocking(0, now, stamps[forMarker], stamps[forSeat]) && now.Err() == nil {
		f.micros, f.stamps = now.Val().UnixMicro(), [...]string{stamps[forMarker].Val(), stamps[forSeat].Val()}
	}
	f.describe(inspection[0].(*redis.StringCmd).Val())
	f.Advice = append(f.Advice, vs.adviceFor(f.server)...)
	return f
}

// examineReplicas finds out whether a master's replicas follow it, and whether its min-replicas settings fit, if our user may read them.
func (vs *Voters) examineReplicas(i int, c Exchanger, f *Finding) {
	m := mandate{replicas: f.server.replicas}
	for m.renew(vs, i, c) && m.isAwaited(vs) {
		time.Sleep(probeSoon)
	}
	if m.noWait != nil {
		f.Advice = append(f.Advice, m.noWait)
	}
	config := redis.NewMapStringStringCmd(context.Background(), "config", "get", "min-replicas-*")
	if fault := m.fault(vs); fault != nil {
		f.fault = cmp.Or(f.fault, fault)
	} else if c.ExchangeBlocking(0, config) {
		f.Advice = append(f.Advice, m.replicas.adviceOnConfig(config.Val(), vs.Failover)...)
	}
}

// fullMemory is the share of maxmemory from which on we warn, in percent.
const fullMemory = 80

// describe reads what INFO says to people.
func (f *Finding) describe(info string) {
	fields := infoFields(info)
	number := func(name string) int64 { return max(0, parseCount(fields[name])) }
	name := cmp.Or(fields["server_name"], "redis")
	f.Version = reason.Short(name + " " + cmp.Or(fields[name+"_version"], fields["redis_version"]))
	f.Role, f.Replicas = reason.Short(fields["role"]), int(number("connected_slaves"))
	f.Memory, f.MaxMemory, f.Uptime = number("used_memory"), number("maxmemory"), time.Duration(number("uptime_in_seconds"))*time.Second
	if f.MaxMemory > 0 && f.Memory > f.MaxMemory/100*fullMemory {
		f.Advice = append(f.Advice, reason.Format("%d %% of its maxmemory is in use: a full server grants no new locks, so raise maxmemory or find out what fills it",
			f.Memory*100/f.MaxMemory))
	}
}

// Refused records why the server refuses the commands of a lock, if it does. For a kind of server that never votes, that is only a symptom.
func (f *Finding) Refused(why error) { f.fault = cmp.Or(f.server.fault, f.pause, why, f.fault) }

// Judge decides for each node whether it votes. findings has nil for a node that did not answer. Judge has no rules of its own: it asks those
// of a new pool that has seen the findings. What this pool has seen of clocks and waits counts for more.
func (vs *Voters) Judge(findings []*Finding) {
	fresh := vs.newcomer(findings)
	for i, f := range findings {
		if f == nil {
			continue
		}
		f.Disagrees, f.Why = fresh.claims[i].isForeign(), f.fault
		if vs.Unfit(i) == nil { // or else it may have been repaired since, for an idle pool does not look
			f.Why = cmp.Or(f.Why, vs.Why(i)) // it knows for how long
		}
		unseated := fresh.explainSeat(i, findings)
		if f.Contended {
			f.Why = cmp.Or(f.fault, unseated)
		}
		f.Why = cmp.Or(f.Why, fresh.explain(i, f), unseated, fresh.explainQuarantine())
		if advice := vs.sharedMaster(i, func(j int) string { return fresh.nodes[j].process }); advice != nil {
			f.Advice = append(f.Advice, advice)
		}
	}
}

// newcomer returns the voters of a pool with our settings that has just heard all nodes. Nobody else has them, so they need no lock.
func (vs *Voters) newcomer(findings []*Finding) *Voters {
	fresh := New(vs.Options)
	fresh.foreignUntil = vs.quarantined.Load() // the node that caused it may no longer show it
	ages := vs.ages(findings)
	for i, f := range findings {
		if fresh.nodes[i].state = away; f != nil {
			fresh.nodes[i] = status{state: waiting, process: f.server.process}
			fresh.claims[i] = vs.claimOf(f.stored, f.server, vs.Clock.Mono().Add(-ages[i]))
			if r := vs.readingOf(f.stored, f.server, vs.Now()); r.Run != 0 && f.extent == readAll {
				fresh.roster.Read(i, r, r.Asked)
			}
		}
	}
	for i, f := range findings {
		if f == nil {
			continue
		}
		switch f.fault = cmp.Or(f.fault, fresh.twins(i)); {
		case f.fault != nil, fresh.claims[i].kind == damaged:
			fresh.nodes[i].state = unfit
		case fresh.claims[i].kind == unclaimed:
			fresh.claims[i] = claim{kind: ownNonce} // its first write
		}
		if vs.Guard > 0 { // a pool without a guard knows no claims, and so no quarantine
			fresh.allowForLocked(i)
		}
	}
	return fresh
}

// ages returns for how long each node has had its nonce at least, by the stamps.
func (vs *Voters) ages(findings []*Finding) []time.Duration {
	ages := make([]time.Duration, len(findings))
	now, ok := vs.timeOf(findings)
	for i, f := range findings {
		if ok && f != nil && !vs.stampless.Load() {
			ages[i], f.stamped = now.age(vs.watchOf(f.stored.Marker, f.server), f.stamps[forMarker])
		}
	}
	return ages
}

// timeOf returns the time by the findings. ok is false without a majority.
func (vs *Voters) timeOf(findings []*Finding) (_ timeOfDay, ok bool) {
	read := make([]int64, len(findings))
	for i, f := range findings {
		if f != nil {
			read[i] = f.micros
		}
	}
	return timeBy(read, vs.Clock.Wall())
}

// explainSeat notes node i's seat in its finding, and returns why it has no vote by the roster; nil if it has one, or gets one without a wait.
func (vs *Voters) explainSeat(i int, findings []*Finding) error {
	if vs.roster == nil {
		return nil
	}
	f, left := findings[i], vs.seatWait()
	s := vs.roster.Status(i, roster.IDOf(f.server.run))
	if s.Stage == roster.Claiming || s.Stage == roster.Seated || s.Contends {
		f.Seat = s.Seat + 1
	}
	if now, ok := vs.timeOf(findings); ok && s.Stage == roster.Claiming {
		age, _ := now.age(vs.seatWatch(s.Record, f.server), f.stamps[forSeat])
		left -= age
	}
	if s.Counts() || s.Stage == roster.Unread || left <= 0 {
		return nil
	}
	f.Contended = s.Contends
	return seatError(s, hasVote, left)
}

// explain returns why node i has no vote by the markers; nil if it has one, or gets one without a wait.
func (vs *Voters) explain(i int, got *Finding) error {
	s := vs.standingOf(got.stored.Marker, got.server.run)
	if s == hasVote {
		return nil
	}
	wait := vs.watch.Truncate(time.Second) + time.Second
	r, c := vs.rule(i), vs.claims[i]
	left := max(r.until, c.since.Add(max(vs.watch, c.note.Quarantine))).Sub(vs.Clock.Mono())
	switch {
	case r.action == keepOut, r.action == takeOver, s == cleared, r.why == reasonFirstSlot, r.why == reasonTooFew:
		return cmp.Or(vs.objection(i, c), r.why) // the ruling would speak of a takeover, which Check does not begin
	case s == legacy:
		return reason.Format("its marker is of %s: the first client of this version migrates it, and it votes %v later", protocol.LegacyFormat, wait)
	case s == unmarked:
		return reason.Format("it is new, or lost its data: no vote until %v after a service asks for a lock, or redlock ready runs. "+
			"Run redlock init only if it never had a lock", wait)
	case s == otherRun:
		return reason.Format("it restarted or failed over: no vote until %v after a service asks for a lock, or redlock ready runs", wait)
	case !got.stamped:
		return reason.Format("it is new, restarted, failed over or lost its data: no vote for at most another %v, once a client has connected", wait)
	case left > 0:
		return reason.Format("it is new, restarted, failed over or lost its data: no vote for another %v", Readable(left))
	}
	return nil
}

// explainQuarantine returns why no node's vote gives a new lock; nil if there is no quarantine.
func (vs *Voters) explainQuarantine() error {
	left := vs.Quarantine()
	if left <= 0 {
		return nil
	}
	if i := vs.claims.rival(); i >= 0 {
		return vs.disagrees(i)
	}
	return quarantineError(left)
}
