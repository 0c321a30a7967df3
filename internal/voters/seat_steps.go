package voters

import (
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// These steps of a Voter read and write its server's roster, the stored list that says which server has each of the keyspace's seats. A server
// counts only while it has a seat, so that it never votes beside its replacement (rules 6 and 7 of docs/safety.md). seat.go has the state.

// Seat returns what the roster says of the server whose answers the node's goroutine has just read.
func (v *Voter) Seat() roster.SeatStatus { return v.seat.status() }

// AskRoster returns a command to send in front of requests that leave now, and to pass to HeardRoster before their answers are used. So this
// node's grant never counts without a recent reading of whom it knows to be evicted. It returns nil if the last reading will do. A server
// without a seat is always asked, so that it counts as soon as any client has seated it.
func (v *Voter) AskRoster(now clock.Instant) *redis.StringCmd { return v.seat.askRoster(now) }

// HeardRoster takes the reply to AskRoster, which left at the given time. If the roster has changed or cannot be read, the server is
// inspected soon.
func (v *Voter) HeardRoster(reply *redis.StringCmd, asked clock.Instant) {
	if v.seat.heardRoster(reply, asked) {
		v.schedule.inspectSoon()
	}
}

// syncRoster brings the server's roster up to date, and its claim to a seat one step further. It also reads the roster again if another
// node's claim needs this one as a witness. It returns false if the connection broke.
func (v *Voter) syncRoster(c Conn) bool {
	if !v.seat.isRead() || v.fault != nil {
		return true
	}
	v.reporter.advise(v.Seat().Damage)
	if !v.writeRoster(c) {
		return false
	}
	v.seat.followClaim(&v.delays, v.server)
	if v.seat.needsReread() {
		read, asked := protocol.ReadRoster(v.stateKey), v.cfg.Now()
		if !c.Exchange(read) {
			return false
		}
		v.HeardRoster(read, asked)
	}
	return true
}

// writeRoster writes what the server's roster lacks: the latest records, or its own claim. The write leaves the marker as it is, but fails
// if the marker or the roster has changed since we read them. It returns false if the connection broke.
func (v *Voter) writeRoster(c Conn) bool {
	found := v.marker.stored

	// A marker of redlock init does not show that the server is ours, and a pool that may not replace it must change nothing else either.
	if !v.seat.mayWrite(found.Marker, v.server.Run) || found.Marker.IsByInit() && v.settings.permission(v.node).forbidsWrites() {
		return true
	}
	swap := v.seat.nextWrite()
	if swap == (protocol.Swap{}) {
		return true
	}
	if retryAt, ok := v.seat.countWrite(v.cfg.Clock.Mono()); !ok {
		v.schedule.inspectBy(retryAt)
		return true
	}
	after, _, ok, err := v.sendMark(c, protocol.Mark{Key: v.stateKey, From: found, To: found, Roster: swap})
	if !ok {
		return false
	}
	switch fit := v.seat.noteWrite(err != nil); {
	case !fit:
		v.markUnfit("its stored list of nodes cannot be written", err)
	case err == nil && after.Marker != found.Marker:
		v.schedule.inspectSoon()
	}
	return true
}
