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
type seat struct {
	rules    *rules
	node     int
	stateKey string
	roster   *roster.Table // nil if the nodes have no seats
	table    *table

	last      roster.Reading // its Run is 0 if the server's roster is unknown, or none of ours
	readAt    clock.Instant  // when the roster was last asked for, answered or not
	witnessed roster.Record  // the claim whose wait has begun

	writes     int // since writesFrom
	writesFrom clock.Mono
}

func (s *seat) status() roster.Status {
	if s.roster == nil {
		return roster.Status{Stage: roster.Seated}
	}
	return s.roster.Status(s.node, s.last.Run)
}

// isRead returns whether the server has a roster of ours, and we know it.
func (s *seat) isRead() bool { return s.last.Run != 0 }

// forget drops the last reading. The server does not count until the next inspection.
func (s *seat) forget() { s.last.Run = 0 }

// isOnlyObstacle returns whether the server would vote but for the roster. It bridges no lock, for it may still grant them to others.
func (s *seat) isOnlyObstacle() bool { return s.last.Votes && !s.status().Counts() }

// ask is Voter.AskRoster.
func (s *seat) ask(now clock.Instant) *redis.StringCmd {
	if !s.isRead() || clock.Elapsed(s.readAt, now) < s.rules.rosterTerm()/readsPerTerm && s.status().Counts() {
		return nil
	}
	s.readAt = now
	return protocol.ReadRoster(s.stateKey)
}

// hear takes a roster that was read alone. It returns whether the server has to be inspected.
func (s *seat) hear(reply *redis.StringCmd, asked clock.Instant) (inspect bool) {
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
func (s *seat) set(stored protocol.State, server serverinfo.Server, asked clock.Instant) {
	s.last, s.readAt = s.rules.readingOf(stored, server, asked), asked
	s.publish()
}

// publish gives the last reading to the pool.
func (s *seat) publish() {
	if s.isRead() && s.roster.Read(s.node, s.last, s.rules.Clock.Pace) {
		s.table.applyRoster(s.node, s.roster)
	}
}

// mustReread returns whether another node's claim waits for a new reading of this one.
func (s *seat) mustReread() bool { return s.roster.ToReread(s.node) }

// mayWrite returns whether a server with this marker is ready for a roster: the rules of founding.go have made it ours. Init's marker
// is about to become a vote, and a write would delay that: only a claim is worth it.
func (s *seat) mayWrite(m protocol.Marker, run protocol.Run) bool {
	return m.Run() == run && (m.Settings() == s.rules.settings || m.IsByInit() && s.roster.HasClaimant())
}

// nextWrite returns what the server's roster lacks; the zero value if nothing.
func (s *seat) nextWrite() protocol.Swap {
	return protocol.Swap(s.roster.Next(s.node, s.table.presence(), s.rules.Clock.Wall()))
}

// writeWithVote returns the roster that has to be stored together with a vote. ok is false if the server has no right to its seat.
func (s *seat) writeWithVote() (_ protocol.Swap, ok bool) {
	if s.roster == nil {
		return protocol.Swap{}, true
	}
	w, ok := s.roster.Serve(s.node, s.witnessed)
	return protocol.Swap(w), ok
}

// countWrite counts a write against maxRosterWrites. If it is one too many, ok is false until retryAt.
func (s *seat) countWrite(now clock.Mono) (retryAt clock.Mono, ok bool) {
	if now >= s.writesFrom.Add(inspectOthers) {
		s.writes, s.writesFrom = 0, now
	}
	s.writes++
	return s.writesFrom.Add(inspectOthers), s.writes <= maxRosterWrites
}

// wrote notes whether the server has refused a write. One that has its seat keeps it, and is left alone for a while; any other is unfit.
func (s *seat) wrote(refused bool) (fit bool) {
	if s.roster.Refuses(s.node, refused); !refused {
		return true
	}
	if !s.status().Counts() {
		return false
	}
	s.writes = maxRosterWrites
	s.table.wake()
	return true
}

// followClaim begins the wait for a seat once the server's claim has its witnesses, and ends it if that claim is gone.
func (s *seat) followClaim(w *waits, server serverinfo.Server) {
	status := s.status()
	if status.Stage == roster.Claiming && status.Record == s.witnessed {
		return
	}
	s.witnessed = roster.Record{}
	w.follow(forSeat, protocol.Watch{})
	if status.Stage != roster.Claiming {
		return
	}
	switch now := s.rules.Clock.Mono(); s.roster.Follow(s.node, status.Record, s.table.presence(), now) {
	case roster.Spread:
		s.table.wake()
	case roster.Witnessed:
		s.witnessed = status.Record
		w.start(forSeat)
		w.follow(forSeat, s.rules.seatWatch(status.Record, server))
	}
}

// seatedAt returns when the node may have its seat, at the earliest. why is what it waits for, if its marker does not tell.
func (s *seat) seatedAt(w *waits, marked standing) (at clock.Mono, why error) {
	status := s.status()
	now := s.rules.Clock.Mono()
	switch {
	case status.Counts():
		return 0, nil
	case status.Stage == roster.Claiming && status.Record == s.witnessed:
		at = w.began(forSeat).Add(s.rules.seatWait())
	default:
		at = now.Add(s.rules.seatWait())
		if now > w.firstSeen(forMarker).Add(s.rules.restartDelay) {
			why = reasonUnwitnessed
		}
	}
	return at, cmp.Or(seatError(status, marked, at.Sub(now)), why)
}

const (
	reasonUnwitnessed = reason.Text("the other nodes have to record its seat before its wait begins: repair or replace those that are out of reach")
	reasonContended   = reason.Text("two servers contend for its seat: give all clients the same list, and repair or replace nodes that are out of reach")
)

// isOpenEnded returns whether a wait with this reason may last for any time. An idle pool does not stay for it, and so evicts nobody.
func isOpenEnded(why error) bool { return why == reasonUnwitnessed || why == reasonContended }

// seatError returns why a server has no seat for so much longer; nil if it waits for its marker anyway.
func seatError(s roster.Status, marked standing, left time.Duration) error {
	switch {
	case s.Contends:
		return reasonContended
	case s.Damage != nil:
		return s.Damage
	case marked >= cleared:
		return reason.Wait{Cause: "it takes the seat of another server or an earlier run", Left: Readable(left)}
	}
	return nil
}

// hasRoster returns whether the nodes have seats. The slots of one cluster need none: its other masters say which server counts.
func (r *rules) hasRoster() bool {
	return r.Guard > 0 && len(r.Nodes) >= roster.MinSeats && !slices.ContainsFunc(r.Slots, func(s protocol.Slot) bool { return s.Vote > 0 })
}

// newRoster returns an empty table of seats; nil if the nodes have none.
func (r *rules) newRoster() *roster.Table {
	if !r.hasRoster() {
		return nil
	}
	return roster.NewTable(r.Nodes, r.rosterTerm(), r.Guard)
}

// rosterTerm returns for how long an evicted server may still be counted.
func (r *rules) rosterTerm() time.Duration { return max(r.Failover, minRosterTerm) }

// seatWait returns how long a claim waits.
func (r *rules) seatWait() time.Duration {
	return r.waitOf(protocol.Agreement{Guard: r.Guard, Failover: r.rosterTerm()})
}

// seatWatch returns what the stamp of a claim counts for.
func (r *rules) seatWatch(claimed roster.Record, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Claim: claimed.String(), Run: s.Run, By: r.terms}
}

// readingOf returns what a server has shown of the roster. It is empty for a server of other clients, and for one that never votes.
func (r *rules) readingOf(stored protocol.State, s serverinfo.Server, asked clock.Instant) roster.Reading {
	marked := r.standingOf(stored.Marker, s.Run)
	if !r.hasRoster() || s.Fault != nil || marked != hasVote && r.ownerOf(stored, s, 0).isForeign() {
		return roster.Reading{}
	}
	return roster.Reading{Run: roster.IDOf(s.Run), Server: protocol.ServerIDOf(s.Process), Text: stored.Roster, Asked: asked, Votes: marked >= cleared}
}
