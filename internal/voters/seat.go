package voters

import (
	"cmp"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
	"github.com/redlock/redlock/internal/roster"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// A marker shows that a server has forgotten nothing; a seat shows that no other server votes in its place. Package roster has the rules,
// and this file the steps. The wait for a seat runs beside that for the marker, because clients of earlier releases know only the marker.

const (
	// minRosterTerm keeps a pool with an F of 0 from reading the roster with every batch.
	minRosterTerm = 10 * time.Millisecond
	readsPerTerm  = 3

	// maxRosterWrites bounds the writes to one node in inspectOthers, whatever other clients do.
	maxRosterWrites = 16
)

// seat is one node's part in the roster: what its server has stored, and how far its claim to a seat has come.
type seatKeeper struct {
	cfg      *config
	node     int
	stateKey string
	roster   *roster.SeatTable // nil if the nodes have no seats
	table    *nodeTable

	last      roster.Reading // its Run is 0 if the server's roster is unknown, or none of ours
	readAt    clock.Instant  // when the roster was last asked for, answered or not
	witnessed roster.Record  // the claim whose wait has begun

	writes struct {
		count int
		since clock.Mono
	}
}

func (s *seatKeeper) status() roster.SeatStatus {
	if s.roster == nil {
		return roster.SeatStatus{Stage: roster.Seated}
	}
	return s.roster.Status(s.node, s.last.Run)
}

// isRead returns whether the server has a roster of ours, and we know it.
func (s *seatKeeper) isRead() bool { return s.last.Run != 0 }

// forget drops the last reading. The server does not count until the next inspection.
func (s *seatKeeper) forget() { s.last.Run = 0 }

// isOnlyObstacle returns whether the server would vote but for the roster. It bridges no lock, for it may still grant them to others.
func (s *seatKeeper) isOnlyObstacle() bool { return s.last.Votes && !s.status().Counts() }

// ask is Voter.AskRoster.
func (s *seatKeeper) askRoster(now clock.Instant) *redis.StringCmd {
	if !s.isRead() || clock.Elapsed(s.readAt, now) < s.cfg.rosterTerm()/readsPerTerm && s.status().Counts() {
		return nil
	}
	s.readAt = now
	return protocol.ReadRoster(s.stateKey)
}

// hear takes a roster that was read alone. It returns whether the server has to be inspected.
func (s *seatKeeper) heardRoster(reply *redis.StringCmd, asked clock.Instant) (inspect bool) {
	text, err := reply.Result()
	switch {
	case !s.isRead():
		return false
	case err != nil && err != redis.Nil:
		s.forget()
		return true
	}
	inspect = text != s.last.Text // the marker may have changed with it
	s.last.Text, s.last.Asked = text, asked
	s.publish()
	return inspect
}

// set takes a roster that was read together with the marker.
func (s *seatKeeper) setReading(stored protocol.State, server serverinfo.Server, asked clock.Instant) {
	s.last, s.readAt = s.cfg.rosterReading(stored, server, asked), asked
	s.publish()
}

// publish gives the last reading to the pool.
func (s *seatKeeper) publish() {
	if s.isRead() && s.roster.Read(s.node, s.last, s.cfg.Clock.Pace) {
		s.table.applyRoster(s.node, s.roster)
	}
}

// needsReread returns whether another node's claim waits for a new reading of this one.
func (s *seatKeeper) needsReread() bool { return s.roster.NeedsReread(s.node) }

// mayWrite returns whether a server with this marker is ready for a roster: the rules of founding.go have made it ours. Init's marker
// is about to become a vote, and a write would delay that: only a claim is worth it.
func (s *seatKeeper) mayWrite(m protocol.Marker, run protocol.Run) bool {
	return m.Run() == run && (m.Settings() == s.cfg.settingsText || m.IsByInit() && s.roster.HasClaimant())
}

// nextWrite returns what the server's roster lacks; the zero value if nothing.
func (s *seatKeeper) nextWrite() protocol.Swap {
	return s.roster.NextWrite(s.node, s.table.presence(), s.cfg.Clock.Wall())
}

// writeWithVote returns the roster that has to be stored together with a vote. ok is false if the server has no right to its seat.
func (s *seatKeeper) writeWithVote() (_ protocol.Swap, ok bool) {
	if s.roster == nil {
		return protocol.Swap{}, true
	}
	return s.roster.WriteWithVote(s.node, s.witnessed)
}

// countWrite counts a write against maxRosterWrites. If it is one too many, ok is false until retryAt.
func (s *seatKeeper) countWrite(now clock.Mono) (retryAt clock.Mono, ok bool) {
	if now >= s.writes.since.Add(shortInterval) {
		s.writes.count, s.writes.since = 0, now
	}
	s.writes.count++
	return s.writes.since.Add(shortInterval), s.writes.count <= maxRosterWrites
}

// wrote notes whether the server has refused a write. One that has its seat keeps it, and is left alone for a while; any other is unfit.
func (s *seatKeeper) noteWrite(refused bool) (fit bool) {
	if s.roster.SetRefusesWrites(s.node, refused); !refused {
		return true
	}
	if !s.status().Counts() {
		return false
	}
	s.writes.count = maxRosterWrites
	s.table.wake()
	return true
}

// followClaim begins the wait for a seat once the server's claim has its witnesses, and ends it if that claim is gone.
func (s *seatKeeper) followClaim(d *restartDelays, server serverinfo.Server) {
	status := s.status()
	if status.Stage == roster.Claiming && status.Record == s.witnessed {
		return
	}
	s.witnessed = roster.Record{}
	d.watch(forSeat, protocol.Watch{})
	if status.Stage != roster.Claiming {
		return
	}
	switch now := s.cfg.Clock.Mono(); s.roster.CheckClaim(s.node, status.Record, s.table.presence(), now) {
	case roster.ClaimStored:
		s.table.wake()
	case roster.ClaimWitnessed:
		s.witnessed = status.Record
		d.start(forSeat)
		d.watch(forSeat, s.cfg.claimWatch(status.Record, server))
	}
}

// seatedAt returns when the node may have its seat, at the earliest. why is what it waits for, if its marker does not tell.
func (s *seatKeeper) seatedAt(d *restartDelays, stage markerStage) (at clock.Mono, why error) {
	status := s.status()
	now := s.cfg.Clock.Mono()
	switch {
	case status.Counts():
		return 0, nil
	case status.Stage == roster.Claiming && status.Record == s.witnessed:
		at = d.began(forSeat).Add(s.cfg.seatDelay())
	default:
		at = now.Add(s.cfg.seatDelay())
		if now > d.firstSeen(forMarker).Add(s.cfg.restartDelay) {
			why = reasonUnwitnessed
		}
	}
	return at, cmp.Or(seatError(status, stage, at.Sub(now)), why)
}

const (
	reasonUnwitnessed = reason.Text("the other nodes have to record its seat before its wait begins: repair or replace those that are out of reach")
	reasonContended   = reason.Text("two servers contend for its seat: give all clients the same list, and repair or replace nodes that are out of reach")
)

// isOpenEnded returns whether a wait with this reason may last for any time. An idle pool does not stay for it, and so evicts nobody.
func isOpenEnded(why error) bool { return why == reasonUnwitnessed || why == reasonContended }

// seatError returns why a server has no seat for so much longer; nil if it waits for its marker anyway.
func seatError(s roster.SeatStatus, stage markerStage, left time.Duration) error {
	switch {
	case s.Contends:
		return reasonContended
	case s.Damage != nil:
		return s.Damage
	case stage >= cleared:
		return reason.Wait{Cause: "it takes the seat of another server or an earlier run", Left: Readable(left)}
	}
	return nil
}

// hasRoster returns whether the nodes have seats. The slots of one cluster need none: its other masters say which server counts.
func (cfg *config) hasRoster() bool {
	return cfg.Guard > 0 && len(cfg.Nodes) >= roster.MinSeats && !slices.ContainsFunc(cfg.Slots, func(s protocol.Slot) bool { return s.Vote > 0 })
}

// newRoster returns an empty table of seats; nil if the nodes have none.
func (cfg *config) newRoster() *roster.SeatTable {
	if !cfg.hasRoster() {
		return nil
	}
	return roster.NewSeatTable(cfg.Nodes, cfg.rosterTerm(), cfg.Guard)
}

// rosterTerm returns for how long an evicted server may still be counted.
func (cfg *config) rosterTerm() time.Duration { return max(cfg.Failover, minRosterTerm) }

// seatWait returns how long a claim waits.
func (cfg *config) seatDelay() time.Duration {
	return cfg.restartDelayOf(protocol.Agreement{Guard: cfg.Guard, Failover: cfg.rosterTerm()})
}

// seatWatch returns what the stamp of a claim counts for.
func (cfg *config) claimWatch(claimed roster.Record, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Claim: claimed.String(), Run: s.Run, By: cfg.agreement}
}

// readingOf returns what a server has shown of the roster. It is empty for a server of other clients, and for one that never votes.
func (cfg *config) rosterReading(stored protocol.State, s serverinfo.Server, asked clock.Instant) roster.Reading {
	stage := cfg.stageOf(stored.Marker, s.Run)
	if !cfg.hasRoster() || s.Fault != nil || stage != hasVote && cfg.authorOf(stored, s, 0).isForeign() {
		return roster.Reading{}
	}
	return roster.Reading{Run: roster.IDOf(s.Run), Server: protocol.ServerIDOf(s.Process), Text: stored.Roster, Asked: asked, Votes: stage >= cleared}
}
