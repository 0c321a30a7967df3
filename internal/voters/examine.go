package voters

import (
	"cmp"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/reason"
)

// Finding is what a server looks like to an operator.
type Finding struct {
	Why    error   // why it has no vote, and what to do; nil if it votes
	Advice []error // what to change although it votes

	Version    string // "redis 7.0.15"
	Role       string // "master"
	Replicas   int
	Memory     int64 // bytes in use
	MaxMemory  int64 // bytes that it may use; 0: no limit
	Uptime     time.Duration
	run        string
	inspection []redis.Cmder
	claim      claim
}

// fullMemory is the share of maxmemory from which on we warn, in percent.
const fullMemory = 80

// Examine says of each node whether it votes, from answers to Inspection alone: it asks nobody and writes nothing. A node without an answer has
// nil there, and gets no finding. What this pool has seen of clocks and waits counts for more.
func (vs *Voters) Examine(inspections [][]redis.Cmder) []Finding {
	findings := make([]Finding, len(inspections))
	sameRun := map[string][]string{}
	for i, inspection := range inspections {
		if inspection == nil {
			continue
		}
		f := &findings[i]
		f.inspection = inspection
		f.readServer(inspection[0].(*redis.StringCmd).Val())
		if f.run != "" {
			sameRun[f.run] = append(sameRun[f.run], vs.Nodes[i])
		}
	}
	for i := range findings {
		f := &findings[i]
		if f.inspection == nil {
			continue
		}
		if twins := sameRun[f.run]; len(twins) > 1 {
			f.Why = reason.Text(reason.Names(twins) + " are the same server: one server must not vote twice")
			continue
		}
		f.Why = vs.judge(f)
		if vs.Unfit(i) == nil { // or else it may have been repaired since, for an idle pool does not look
			f.Why = cmp.Or(vs.Why(i), f.Why) // the first knows for how long
		}
	}
	vs.judgeTogether(findings)
	return findings
}

// readServer reads what INFO says to people.
func (f *Finding) readServer(info string) {
	fields := infoFields(info)
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(fields[name], 10, 64)
		return n
	}
	name := cmp.Or(fields["server_name"], "redis")
	f.Version = reason.Short(name + " " + cmp.Or(fields[name+"_version"], fields["redis_version"]))
	f.Role, f.Replicas, f.run = reason.Short(fields["role"]), int(number("connected_slaves")), fields["run_id"]
	f.Memory, f.MaxMemory, f.Uptime = number("used_memory"), number("maxmemory"), time.Duration(number("uptime_in_seconds"))*time.Second
	if f.MaxMemory > 0 && f.Memory > f.MaxMemory/100*fullMemory {
		f.Advice = append(f.Advice, reason.Format("%d %% of its maxmemory is in use: a full server grants no new locks, so raise maxmemory or find out what fills it",
			f.Memory*100/f.MaxMemory))
	}
}

// judge returns why a server has no vote, by its INFO and its marker; nil if it votes. It adds advice to f.
func (vs *Voters) judge(f *Finding) error {
	info, err := f.inspection[0].(*redis.StringCmd).Result()
	if vs.Guard == 0 {
		return nil
	}
	if err != nil {
		return infoRefused(err)
	}
	text, err := f.inspection[1].(*redis.StringCmd).Result()
	if err != nil && err != redis.Nil {
		return reason.Text("its marker cannot be read: " + err.Error())
	}
	m := parseMarker(text)
	s := parseInfo(info, vs.EvictionAllowed).keepRun(m)
	f.claim = vs.claimOf(text, f.inspection[2].(*redis.StringCmd).Val(), s)
	f.Advice = append(f.Advice, s.adviceOn(vs.Failover)...)
	wait := vs.watch.Truncate(time.Second) + time.Second
	switch {
	case s.fault != nil:
		return s.fault
	case s.abandoned(vs.Failover) != nil:
		return s.abandoned(vs.Failover)
	case vs.objection(f.claim) != nil:
		return vs.objection(f.claim)
	case m.isLegacy():
		return reason.Format("its marker is of %s: the first client of this version migrates it, and it votes %v later", legacyFormat, wait)
	case text == "":
		return reason.Format("it is new, or lost its data: no vote until %v after a service asks for a lock. Run redlock init only if it never had a lock", wait)
	case m.run != s.run:
		return reason.Format("it restarted or failed over: no vote until %v after a service asks for a lock", wait)
	case m.isCleared(), m.state == votes:
		return nil
	}
	return reason.Format("it is new, restarted, failed over or lost its data: no vote for at most another %v, counted by clients that are connected", wait)
}
