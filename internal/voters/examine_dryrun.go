package voters

import (
	"cmp"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
)

// Pool.Check must give the verdict that a pool would, without writing anything. So it makes a dry
// run: it enters its findings, one for each server, into new instances of the parts by which a pool
// decides, and asks them. A server needs both a vote marker and, with three or more nodes, a seat
// in the roster. Either may take a restart delay, whose beginning a stamp on the server records.

// dryRun is an imaginary pool with our settings that has just heard all nodes. Nobody else has its
// parts, so it needs no mutex.
type dryRun struct {
	cfg      *config
	findings []*Finding // nil for a node that did not answer
	table    *nodeTable
	settings *settingsCheck
	roster   *roster.SeatTable // nil if the nodes have no seats
}

// newDryRun enters the findings. quarantined is the end of the real pool's quarantine, which is
// taken over because the node that caused it may no longer show it. trustStamps says whether a
// nonce's stamp counts towards its delay.
func newDryRun(cfg *config, findings []*Finding, quarantined clock.Mono, trustStamps bool) *dryRun {
	t := newNodeTable(cfg)
	dry := &dryRun{cfg: cfg, findings: findings, table: t, settings: newSettingsCheck(cfg, t), roster: cfg.newRoster()}
	dry.settings.quarantineFloor = quarantined

	// Every server that has answered begins as a waiting node, whose marker is as old as its stamp
	// says.
	now, hasTime := dry.timeOfDay()
	for i, f := range findings {
		if f == nil {
			t.nodes[i].state = away
			continue
		}
		var age time.Duration
		if hasTime && trustStamps {
			age, f.stamped = now.age(cfg.nonceWatch(f.stored.Marker, f.server), f.stamps[forMarker])
		}
		t.nodes[i] = nodeEntry{state: waiting, process: f.server.Process}
		dry.settings.authors[i] = cfg.authorOf(f.stored, f.server, cfg.Clock.Mono().Add(-age))
		if read := cfg.rosterReading(f.stored, f.server, cfg.Now()); read.Run != 0 && f.extent == readAll {
			dry.roster.Read(i, read, cfg.Clock.Pace)
		}
	}
	for i, f := range findings {
		if f != nil {
			dry.firstStep(i, f)
		}
	}
	return dry
}

// firstStep does in memory what node i's Voter would do first, once all findings are entered. It
// makes a server unfit that has a fault or a damaged marker, pretends that one without a marker has
// got our nonce, and begins any quarantine that the marker calls for.
func (dry *dryRun) firstStep(i int, f *Finding) {
	f.fault = cmp.Or(f.fault, dry.table.duplicateFault(i))
	switch author := &dry.settings.authors[i]; {
	case f.fault != nil, author.kind == damaged:
		dry.table.nodes[i].state = unfit
	case author.kind == noAuthor:
		*author = markerAuthor{kind: ownNonce, guard: author.guard}
	}
	// A pool without a guard does not look at markers, and so has no quarantine.
	if dry.cfg.Mode() == Guarded {
		dry.settings.outlastForeignLocksLocked(i)
	}
}

// timeOfDay returns the time by the servers' clocks in the findings, for the age of a stamp. ok is
// false without a majority.
func (dry *dryRun) timeOfDay() (_ majorityTime, ok bool) {
	read := make([]int64, len(dry.findings))
	for i, f := range dry.findings {
		if f != nil {
			read[i] = f.serverTime
		}
	}
	return majorityTimeOf(read, dry.cfg.Clock.Wall())
}

// explainSeat notes node i's seat in its finding, and returns why it has no vote by the roster. It
// returns nil if the roster is no obstacle: the server counts, takes no part in it, or has a claim
// whose delay is over by its stamp.
func (dry *dryRun) explainSeat(i int) error {
	if dry.roster == nil {
		return nil
	}
	f, left := dry.findings[i], dry.cfg.seatDelay()
	s := dry.roster.Status(i, roster.IDOf(f.server.Run))
	if s.Stage == roster.Claiming || s.Stage == roster.Seated || s.Contends {
		f.Seat = s.Seat + 1
	}
	if now, ok := dry.timeOfDay(); ok && s.Stage == roster.Claiming {
		age, _ := now.age(dry.cfg.claimWatch(s.Record, f.server), f.stamps[forSeat])
		left -= age
	}
	if s.Counts() || s.Stage == roster.Unread || left <= 0 {
		return nil
	}
	f.Contended = s.Contends
	return seatError(s, hasVote, left)
}

// explainMarker returns why node i has no vote by the markers; nil if it has one, or a pool would
// give it one without a delay.
func (dry *dryRun) explainMarker(i int) error {
	got := dry.findings[i]
	stage := dry.cfg.stageOf(got.stored.Marker, got.server.Run)
	if stage == hasVote {
		return nil
	}
	wait := dry.cfg.restartDelay.Truncate(time.Second) + time.Second // rounded up, for messages
	may, author := dry.settings.permission(i), dry.settings.authors[i]
	left := max(may.until, author.since.Add(max(dry.cfg.restartDelay, author.note.Quarantine))).Sub(dry.cfg.Clock.Mono())
	switch {
	case may.action == keepOut, may.action == takeOver, stage == cleared, may.why == reasonFirstSlot, may.why == reasonTooFew:
		// Time alone will not help, or the node needs no delay. The marker's own reason comes
		// first, because the permission would speak of a takeover, which Check does not begin.
		return cmp.Or(dry.cfg.whyNotOurs(i, author), may.why)
	case stage == legacy: // in this case and the next two, no pool has written a nonce yet
		return reason.Format("its data has the format %s: the first client of this version migrates it, and it votes %v later", protocol.LegacyFormat, wait)
	case stage == unmarked:
		return reason.Format("it is new, or lost its data: no vote until %v after a service asks for a lock, or redlock ready runs. "+
			"Run redlock init only if it never had a lock, and replaces no other server", wait)
	case stage == otherRun:
		return reason.Format("it restarted or failed over: no vote until %v after a service asks for a lock, or redlock ready runs", wait)
	case !got.stamped: // it has a nonce of unknown age
		return reason.Format("it is new, restarted, failed over or lost its data: no vote for at most another %v, once a client has connected", wait)
	case left > 0:
		return reason.Format("it is new, restarted, failed over or lost its data: no vote for another %v", Readable(left))
	}
	return nil
}

// explainQuarantine returns why no node's vote gives a new lock, because clients with other
// settings may hold some; nil if there is no quarantine.
func (dry *dryRun) explainQuarantine() error {
	left := dry.settings.quarantine()
	if left <= 0 {
		return nil
	}
	if i := dry.settings.authors.firstOfForeignQuorum(); i >= 0 {
		return dry.settings.blockedBy(i)
	}
	return quarantineError(left)
}
