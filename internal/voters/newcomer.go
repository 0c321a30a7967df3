package voters

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// newcomer is an imaginary pool with our settings that has just heard all nodes. Nobody else has its parts, so it needs no mutex.
type newcomer struct {
	rules    *rules
	findings []*Finding // nil for a node that did not answer
	table    *table
	founding *founding
	roster   *roster.Table // may be nil
}

// newNewcomer enters the findings. quarantined is the end of the real pool's quarantine: the node that caused it may no longer show it.
func newNewcomer(r *rules, findings []*Finding, quarantined clock.Mono, trustStamps bool) *newcomer {
	t := newTable(r)
	n := &newcomer{rules: r, findings: findings, table: t, founding: newFounding(r, t), roster: r.newRoster()}
	n.founding.foreignUntil = quarantined
	now, hasTime := n.timeOfDay()
	for i, f := range findings {
		if f == nil {
			t.nodes[i].state = away
			continue
		}
		var age time.Duration
		if hasTime && trustStamps {
			age, f.stamped = now.age(r.watchOf(f.stored.Marker, f.server), f.stamps[forMarker])
		}
		t.nodes[i] = status{state: waiting, process: f.server.Process}
		n.founding.owners[i] = r.ownerOf(f.stored, f.server, r.Clock.Mono().Add(-age))
		if read := r.readingOf(f.stored, f.server, r.Now()); read.Run != 0 && f.extent == readAll {
			n.roster.Read(i, read, r.Clock.Pace)
		}
	}
	for i, f := range findings {
		if f != nil {
			n.firstStep(i, f)
		}
	}
	return n
}

// firstStep does for node i what its Voter would do first.
func (n *newcomer) firstStep(i int, f *Finding) {
	f.fault = cmp.Or(f.fault, n.table.duplicates(i))
	switch o := &n.founding.owners[i]; {
	case f.fault != nil, o.kind == damaged:
		n.table.nodes[i].state = unfit
	case o.kind == unowned:
		*o = owner{kind: ownNonce}
	}
	if n.rules.Guard > 0 { // a pool without a guard knows no owners, and so no quarantine
		n.founding.extendWaitsLocked(i)
	}
}

// timeOfDay returns the time by the findings. ok is false without a majority.
func (n *newcomer) timeOfDay() (_ majorityTime, ok bool) {
	read := make([]int64, len(n.findings))
	for i, f := range n.findings {
		if f != nil {
			read[i] = f.micros
		}
	}
	return majorityTimeOf(read, n.rules.Clock.Wall())
}

// explainSeat notes node i's seat in its finding, and returns why it has no vote by the roster; nil if it has one, or gets one without a wait.
func (n *newcomer) explainSeat(i int) error {
	if n.roster == nil {
		return nil
	}
	f, left := n.findings[i], n.rules.seatWait()
	s := n.roster.Status(i, roster.IDOf(f.server.Run))
	if s.Stage == roster.Claiming || s.Stage == roster.Seated || s.Contends {
		f.Seat = s.Seat + 1
	}
	if now, ok := n.timeOfDay(); ok && s.Stage == roster.Claiming {
		age, _ := now.age(n.rules.seatWatch(s.Record, f.server), f.stamps[forSeat])
		left -= age
	}
	if s.Counts() || s.Stage == roster.Unread || left <= 0 {
		return nil
	}
	f.Contended = s.Contends
	return seatError(s, hasVote, left)
}

// explainMarker returns why node i has no vote by the markers; nil if it has one, or gets one without a wait.
func (n *newcomer) explainMarker(i int) error {
	got := n.findings[i]
	s := n.rules.standingOf(got.stored.Marker, got.server.Run)
	if s == hasVote {
		return nil
	}
	wait := n.rules.restartDelay.Truncate(time.Second) + time.Second
	may, o := n.founding.permission(i), n.founding.owners[i]
	left := max(may.until, o.since.Add(max(n.rules.restartDelay, o.note.Quarantine))).Sub(n.rules.Clock.Mono())
	switch {
	case may.action == keepOut, may.action == takeOver, s == cleared, may.why == reasonFirstSlot, may.why == reasonTooFew:
		return cmp.Or(n.rules.objection(i, o), may.why) // the permission would speak of a takeover, which Check does not begin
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
func (n *newcomer) explainQuarantine() error {
	left := n.founding.quarantine()
	if left <= 0 {
		return nil
	}
	if i := n.founding.owners.rival(); i >= 0 {
		return n.founding.disagrees(i)
	}
	return quarantineError(left)
}
