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

// Rules 6 and 7 (docs/safety.md), with the other nodes as witnesses. A marker shows that a server
// has forgotten nothing, but not that it is the only server of its node: while an address is
// replaced, some clients still use the old server, and others the new one. So a keyspace of three
// or more nodes has one seat for each node, and every server stores a roster that says which run
// has each seat. A server counts only while it has a seat. One without makes a claim, which evicts
// the previous server. Once enough other nodes have stored the claim, a restart delay begins, in
// which the evicted server's locks expire. Package roster has the argument, and makes these
// decisions.
//
// This file connects one node to the pool's roster.SeatTable, and seat_steps.go and seat_write.go
// send the commands. The delay for a seat runs beside that for the marker, and not as a part of it,
// because a marker can have its vote before the server has a seat, as after redlock init.

const (
	// minRosterTerm keeps a pool with an F of 0 from reading the roster with every batch.
	minRosterTerm = 10 * time.Millisecond

	// readsPerTerm is how often a node that is in use has its roster read in each rosterTerm.
	readsPerTerm = 3
)

// seatKeeper is one node's part in the roster: what its server has stored, and how far its claim to
// a seat has come.
type seatKeeper struct {
	cfg      *config
	node     int
	stateKey string            // of the hash that has the roster
	roster   *roster.SeatTable // nil if the nodes have no seats
	table    *nodeTable
	settings *settingsCheck
	schedule *inspectionSchedule

	last      roster.Reading // Run is 0 if the server's roster is unknown, or not our business
	readAt    clock.Instant  // when the roster was last asked for, answered or not
	witnessed roster.Record  // the claim whose restart delay has begun; zero if there is none
	writes    writeWindow
}

// status returns how far the server is from its seat. Where the nodes have no seats, every server
// counts as seated.
func (s *seatKeeper) status() roster.SeatStatus {
	if s.roster == nil {
		return roster.SeatStatus{Stage: roster.Seated}
	}
	return s.roster.Status(s.node, s.last.Run)
}

// isRead returns whether the server takes part in our roster, and we know what it stores.
func (s *seatKeeper) isRead() bool { return s.last.Run != 0 }

// forget drops the last reading. The server does not count until the next inspection has read its
// roster.
func (s *seatKeeper) forget() { s.last.Run = 0 }

// isOnlyObstacle returns whether the server would vote but for the roster. It must not bridge a
// lock (rule 10): clients that go by the marker alone may still be granted locks there.
func (s *seatKeeper) isOnlyObstacle() bool { return s.last.Votes && !s.status().Counts() }

// askRoster returns the command that reads the roster, and notes that it is asked for now. It
// returns nil if the server takes no part in the roster, or if it counts and the last reading is
// recent enough.
func (s *seatKeeper) askRoster(now clock.Instant) *redis.StringCmd {
	if !s.isRead() || clock.Elapsed(s.readAt, now) < s.cfg.rosterTerm()/readsPerTerm && s.status().Counts() {
		return nil
	}
	s.readAt = now
	return protocol.ReadRoster(s.stateKey)
}

// heardRoster takes the reply to a command that has read the roster alone, and left at the given
// time. It returns whether the server has to be inspected: the roster has changed, or cannot be
// read. In the second case the server does not count until then.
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

// setReading takes a roster that was read together with the marker.
func (s *seatKeeper) setReading(stored protocol.State, server serverinfo.Server, asked clock.Instant) {
	s.last, s.readAt = s.cfg.rosterReading(stored, server, asked), asked
	s.publish()
}

// publish gives the last reading to the pool's table of seats. If that is news, it is applied to
// all nodes.
func (s *seatKeeper) publish() {
	if s.isRead() && s.roster.Read(s.node, s.last, s.cfg.Clock.Pace) {
		s.table.applyRoster(s.node, s.roster)
	}
}

// needsReread returns whether another node's claim waits for a new reading of this node's roster.
func (s *seatKeeper) needsReread() bool { return s.roster.NeedsReread(s.node) }

// followClaim begins the restart delay for a seat once the server's claim has its witnesses (rule
// 7), and drops it if that claim is gone.
func (s *seatKeeper) followClaim(d *restartDelays, server serverinfo.Server) {
	status := s.status()
	// The delay is running for this very claim.
	if status.Stage == roster.Claiming && status.Record == s.witnessed {
		return
	}

	// Any earlier claim is void, and so is the time that it has waited.
	s.witnessed = roster.Record{}
	d.watch(forSeat, protocol.Watch{})
	if status.Stage != roster.Claiming {
		return
	}
	switch now := s.cfg.Clock.Mono(); s.roster.CheckClaim(s.node, status.Record, s.table.presence(), now) {
	case roster.ClaimStored:
		s.table.wake() // each witness has to be read a second time
	case roster.ClaimWitnessed:
		s.witnessed = status.Record
		d.start(forSeat)
		d.watch(forSeat, s.cfg.claimWatch(status.Record, server))
	}
}

// seatedAt returns when the node may have its seat, at the earliest; 0 if it counts already. why is
// what it waits for, unless its marker, which is at this stage, explains that well enough.
func (s *seatKeeper) seatedAt(d *restartDelays, stage markerStage) (at clock.Mono, why error) {
	status := s.status()
	now := s.cfg.Clock.Mono()
	switch {
	case status.Counts():
		return 0, nil
	case status.Stage == roster.Claiming && status.Record == s.witnessed:
		at = d.began(forSeat).Add(s.cfg.seatDelay())
	default:
		// The delay has not begun. If the node has been waiting for longer than a restart delay,
		// the operator has to know why. The age of a marker from before a restart is no such wait.
		at = now.Add(s.cfg.seatDelay())
		if !stage.needsNonce() && now > d.firstSeen(forMarker).Add(s.cfg.restartDelay) {
			why = reasonUnwitnessed
		}
	}
	return at, cmp.Or(seatError(status, stage, at.Sub(now)), why)
}

// The reasons of a node whose wait for a seat has no bound.
const (
	reasonUnwitnessed = reason.Text("the other nodes have to confirm it before its restart delay begins: repair or replace those that are out of reach")
	reasonContended   = reason.Text("two servers contend for its vote: give all clients the same list, and repair or replace nodes that are out of reach")
)

// isOpenEnded returns whether a node that waits for this reason may do so for any time. An idle
// pool does not stay connected for it, and so evicts nobody.
func isOpenEnded(why error) bool { return why == reasonUnwitnessed || why == reasonContended }

// seatError returns why a server has no seat, and will have none for the time that is left. It
// returns nil if nothing is wrong but the delay, and the server's marker, which is at this stage,
// has to sit one out anyway.
func seatError(s roster.SeatStatus, stage markerStage, left time.Duration) error {
	switch {
	case s.Contends:
		return reasonContended
	case s.Damage != nil:
		return s.Damage
	case stage >= cleared:
		return reason.Wait{Cause: "it replaces another server, or has restarted", Left: Readable(left)}
	}
	return nil
}

// applyRoster is called when a reading of node i's roster has brought news. It takes the votes of
// the servers that are evicted by now, and wakes all nodes. That cannot wait for their own steps,
// or else acquires could begin without waiting for the nodes that they need instead.
func (t *nodeTable) applyRoster(i int, seats *roster.SeatTable) {
	t.mu.Lock()
	for j := range t.nodes {
		if n := &t.nodes[j]; n.state == voting && !seats.Status(j, roster.IDOf(n.run)).Counts() {
			n.state, n.votesAt = waiting, t.cfg.Clock.Mono().Add(t.cfg.seatDelay())
		}
	}
	first := t.nodes[i].state == unseen // its first decision will wake the others
	t.mu.Unlock()
	if !first {
		t.wake()
	}
}

// presence translates each node's state for package roster. A node that is reconnecting counts as
// Connecting, whatever its last state was.
func (t *nodeTable) presence() []roster.Presence {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make([]roster.Presence, len(t.nodes))
	for i := range t.nodes {
		if n := &t.nodes[i]; !n.reconnecting {
			all[i] = [...]roster.Presence{
				unseen: roster.Connecting, away: roster.Unavailable, unfit: roster.Unavailable, waiting: roster.Waiting, voting: roster.Voting,
			}[n.state]
		}
	}
	return all
}

// HasRoster returns whether the nodes have seats. That takes a guard, and at least three nodes. The
// slots of one cluster need none: its other masters say which server counts.
func (o *Options) HasRoster() bool {
	return o.Mode() == Guarded && len(o.Nodes) >= roster.MinSeats && !slices.ContainsFunc(o.Slots, func(s protocol.Slot) bool { return s.Index > 0 })
}

// newRoster returns an empty table of seats; nil if the nodes have none.
func (cfg *config) newRoster() *roster.SeatTable {
	if !cfg.HasRoster() {
		return nil
	}
	return roster.NewSeatTable(cfg.Nodes, cfg.rosterTerm(), cfg.Guard)
}

// rosterTerm returns for how long an evicted server may still be counted: F, or minRosterTerm if
// that is longer.
func (cfg *config) rosterTerm() time.Duration { return max(cfg.Failover, minRosterTerm) }

// seatDelay returns the restart delay of a claim: the evicted server may be counted for a
// rosterTerm, and its last lock lasts for a guard.
func (cfg *config) seatDelay() time.Duration {
	return cfg.restartDelayOf(protocol.Agreement{Guard: cfg.Guard, Failover: cfg.rosterTerm()})
}

// claimWatch returns what the stamp of a claim is bound to: that claim, the server's run and our
// settings.
func (cfg *config) claimWatch(claimed roster.Record, s serverinfo.Server) protocol.Watch {
	return protocol.Watch{Claim: claimed.String(), Run: s.Run, By: cfg.agreement}
}

// rosterReading returns what a server has shown of the roster, in an inspection or a write that
// left at the given time. The result is empty for a server whose roster must not be merged with
// ours: one of clients with other settings, or of a kind that never votes.
func (cfg *config) rosterReading(stored protocol.State, s serverinfo.Server, asked clock.Instant) roster.Reading {
	stage := cfg.stageOf(stored.Marker, s.Run)
	if !cfg.HasRoster() || s.Fault != nil || stage != hasVote && cfg.authorOf(stored, s, 0).isForeign() {
		return roster.Reading{}
	}
	return roster.Reading{Run: roster.IDOf(s.Run), Server: protocol.ServerIDOf(s.Process), Text: stored.Roster, Asked: asked,
		Votes: stage >= cleared}
}
