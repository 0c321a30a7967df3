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

// seat is a voter's progress with the roster.
type seat struct {
	last   roster.Reading // its Run is 0 if the server's roster is unknown, or none of ours
	readAt clock.Instant  // when the roster was last asked for, answered or not

	witnessed roster.Record // the claim whose wait has begun
	since     clock.Mono    // when this pool saw that
	dating    dating

	writes     int
	writesFrom clock.Mono
}

// hasRoster returns whether the nodes have seats. The slots of one cluster need none: its other masters say which server counts.
func (r *rules) hasRoster() bool {
	return r.Guard > 0 && len(r.Nodes) >= roster.MinSeats && !slices.ContainsFunc(r.Slots, func(s protocol.Slot) bool { return s.Vote > 0 })
}

// rosterTerm returns for how long an evicted server may still be counted.
func (r *rules) rosterTerm() time.Duration { return max(r.Failover, minRosterTerm) }

// seatWait returns how long a claim waits.
func (r *rules) seatWait() time.Duration {
	return r.waitOf(protocol.Agreement{Guard: r.Guard, Failover: r.rosterTerm()})
}

// seatWatch returns what the stamp of a claim counts for.
func (r *rules) seatWatch(claimed roster.Record, s server) protocol.Watch {
	return protocol.Watch{Claim: claimed.String(), Run: s.run, By: r.terms}
}

// readingOf returns what a server has shown of the roster. It is empty for a server of other clients, and for one that never votes.
func (r *rules) readingOf(stored protocol.State, s server, asked clock.Instant) roster.Reading {
	marked := r.standingOf(stored.Marker, s.run)
	if !r.hasRoster() || s.fault != nil || marked != hasVote && r.claimOf(stored, s, 0).isForeign() {
		return roster.Reading{}
	}
	return roster.Reading{Run: roster.IDOf(s.run), Text: stored.Roster, Asked: asked, Votes: marked >= cleared}
}

// Lapses returns when the answers of evicted servers were counted in error. Any goroutine may call it.
func (vs *Voters) Lapses() []roster.Lapse { return vs.roster.Lapses() }

// Seat returns what the roster says of the server whose answers the node's goroutine has just read.
func (v *Voter) Seat() roster.Status {
	if v.vs.roster == nil {
		return roster.Status{Stage: roster.Seated}
	}
	return v.vs.roster.Status(v.index, v.seat.last.Run)
}

// lacksOnlySeat returns whether the server would vote but for the roster. It bridges no lock, for it may still grant them to others.
func (v *Voter) lacksOnlySeat() bool { return v.seat.last.Votes && !v.Seat().Counts() }

// AskRoster returns a command to send in front of requests that leave now, and to pass to HeardRoster before their answers are used. It
// returns nil if the last reading will do. A server without a seat is always asked, so that it counts as soon as any client has seated it.
func (v *Voter) AskRoster(now clock.Instant) *redis.StringCmd {
	if v.seat.last.Run == 0 || clock.Elapsed(v.seat.readAt, now) < v.vs.rosterTerm()/readsPerTerm && v.Seat().Counts() {
		return nil
	}
	v.seat.readAt = now
	return protocol.ReadRoster(v.keys.State())
}

// HeardRoster takes the reply to AskRoster.
func (v *Voter) HeardRoster(reply *redis.StringCmd, asked clock.Instant) {
	text, err := reply.Result()
	switch {
	case v.seat.last.Run == 0:
	case err != nil && err != redis.Nil:
		v.seat.last.Run, v.dueAt = 0, 0
	default:
		if text != v.seat.last.Text {
			v.dueAt = 0 // the marker may have changed with it
		}
		v.seat.last.Text, v.seat.last.Asked = text, asked
		v.enterRoster()
	}
}

// setRoster takes the roster that was read together with a marker.
func (v *Voter) setRoster(s protocol.State, asked clock.Instant) {
	v.seat.last, v.seat.readAt = v.vs.readingOf(s, v.server, asked), asked
	v.enterRoster()
}

// enterRoster gives the last reading to the pool's table. A server that it evicts stops to vote at once, or else acquires could begin without
// waiting for the nodes that they need instead.
func (v *Voter) enterRoster() {
	vs := v.vs
	if v.seat.last.Run == 0 || !vs.roster.Read(v.index, v.seat.last, vs.Now()) {
		return
	}
	vs.mu.Lock()
	for j := range vs.nodes {
		if n := &vs.nodes[j]; n.state == voting && !vs.roster.Status(j, roster.IDOf(n.run)).Counts() {
			n.state, n.until = waiting, vs.Clock.Mono().Add(vs.seatWait())
		}
	}
	first := vs.nodes[v.index].state == unseen // its first decision will wake the others
	vs.mu.Unlock()
	if !first {
		vs.wake()
	}
}

// keepRoster brings the node's roster up to date, and its claim one step further. It returns false if the connection broke.
func (v *Voter) keepRoster(c Conn) bool {
	vs, s := v.vs, &v.seat
	if s.last.Run == 0 || v.fault != nil {
		return true
	}
	v.adviseOnce(v.Seat().Damage)
	if !v.writeRoster(c) {
		return false
	}
	if status := v.Seat(); status.Stage != roster.Claiming || status.Record != s.witnessed {
		v.followClaim(status)
	}
	if vs.roster.ToReread(v.index) {
		read, asked := protocol.ReadRoster(v.keys.State()), vs.Now()
		if !c.Exchange(read) {
			return false
		}
		v.HeardRoster(read, asked)
	}
	return true
}

// writeRoster writes what the node's roster lacks. It returns false if the connection broke.
func (v *Voter) writeRoster(c Conn) bool {
	vs, s := v.vs, &v.seat
	m := v.found.Marker
	if !vs.mayWriteRoster(m, v.server.run) || m.IsByInit() && vs.rule(v.index).forbidsWrites() {
		return true
	}
	w := vs.roster.Next(v.index, vs.presence(), vs.Clock.Wall())
	if w == (roster.Write{}) {
		return true
	}
	if now := vs.Clock.Mono(); now >= s.writesFrom.Add(inspectOthers) {
		s.writes, s.writesFrom = 0, now
	}
	if s.writes++; s.writes > maxRosterWrites {
		v.dueAt = min(v.dueAt, s.writesFrom.Add(inspectOthers))
		return true
	}
	now, _, ok, err := v.mark(c, protocol.Mark{Key: v.keys.State(), From: v.found, To: v.found, Roster: protocol.Swap(w)})
	if !ok {
		return false
	}
	vs.roster.Refuses(v.index, err != nil)
	switch {
	case err != nil && !v.Seat().Counts():
		v.markUnfit("its roster cannot be written", err)
	case err != nil:
		s.writes = maxRosterWrites
		vs.wake()
	case now.Marker != m:
		v.dueAt = 0
	}
	return true
}

// mayWriteRoster returns whether a server with this marker is ready for a roster: the rules of founding.go have made it ours. Init's marker
// is about to become a vote, and a write would delay that: only a claim is worth it.
func (vs *Voters) mayWriteRoster(m protocol.Marker, run protocol.Run) bool {
	return m.Run() == run && (m.Settings() == vs.settings || m.IsByInit() && vs.roster.HasClaimant())
}

// followClaim begins the wait for a seat once the claim has its witnesses.
func (v *Voter) followClaim(status roster.Status) {
	vs, s := v.vs, &v.seat
	if s.witnessed != (roster.Record{}) {
		s.witnessed = roster.Record{}
		v.resetDating(forSeat, protocol.Watch{})
	}
	if status.Stage != roster.Claiming {
		return
	}
	switch now := vs.Clock.Mono(); vs.roster.Follow(v.index, status.Record, vs.presence(), now) {
	case roster.Spread:
		vs.wake()
	case roster.Witnessed:
		s.witnessed, s.since = status.Record, vs.Clock.Mono()
		v.resetDating(forSeat, vs.seatWatch(status.Record, v.server))
	}
}

// seatedAt returns when the node may have its seat, at the earliest; monotonic. why is what it waits for, if its marker does not tell.
func (v *Voter) seatedAt(marked standing) (at clock.Mono, why error) {
	vs, s, status := v.vs, &v.seat, v.Seat()
	now := vs.Clock.Mono()
	switch {
	case status.Counts():
		return 0, nil
	case status.Stage == roster.Claiming && status.Record == s.witnessed:
		at = s.since.Add(-s.dating.credit + vs.seatWait())
	default:
		at = now.Add(vs.seatWait())
		if now > v.since.Add(vs.watch) {
			why = reasonUnwitnessed
		}
	}
	return at, cmp.Or(seatError(status, marked, at.Sub(now)), why)
}

const (
	reasonUnwitnessed = reason.Text("the other nodes have to record its seat before its wait begins: repair or replace those that are out of reach")
	reasonContended   = reason.Text("two servers contend for its seat, because clients list different addresses, or one name has led to both: it votes within two waits after " +
		"all clients have the same list; repair or replace nodes that are out of reach")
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
		return reason.Format("it takes the seat of another server or an earlier run, whose locks have to expire first: no vote for another %v", Readable(left))
	}
	return nil
}

// isFoundingLocked returns whether node i has yet to take its vacant seat. vs.mu must be held.
func (vs *Voters) isFoundingLocked(i int) bool {
	return vs.roster != nil && vs.roster.Status(i, roster.IDOf(vs.nodes[i].run)).Stage == roster.Founding
}

// presence returns what the roster needs to know of each node.
func (vs *Voters) presence() []roster.Presence {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	all := make([]roster.Presence, len(vs.nodes))
	for i := range vs.nodes {
		if n := &vs.nodes[i]; !n.reconnecting {
			all[i] = [...]roster.Presence{unseen: roster.Unheard, away: roster.Silent, unfit: roster.Silent, waiting: roster.Waits, voting: roster.Votes}[n.state]
		}
	}
	return all
}
