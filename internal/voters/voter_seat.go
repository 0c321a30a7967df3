package voters

import (
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// The steps of a Voter that read and write its server's roster.

// Seat returns what the roster says of the server whose answers the node's goroutine has just read.
func (v *Voter) Seat() roster.SeatStatus { return v.seat.status() }

// AskRoster returns a command to send in front of requests that leave now, and to pass to HeardRoster before their answers are used. It
// returns nil if the last reading will do. A server without a seat is always asked, so that it counts as soon as any client has seated it.
func (v *Voter) AskRoster(now clock.Instant) *redis.StringCmd { return v.seat.askRoster(now) }

// HeardRoster takes the reply to AskRoster.
func (v *Voter) HeardRoster(reply *redis.StringCmd, asked clock.Instant) {
	if v.seat.heardRoster(reply, asked) {
		v.schedule.inspectSoon()
	}
}

// keepRoster brings the node's roster up to date, and its claim one step further. It returns false if the connection broke.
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

// writeRoster writes what the node's roster lacks. It returns false if the connection broke.
func (v *Voter) writeRoster(c Conn) bool {
	found := v.marker.stored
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
		v.markUnfit("its roster cannot be written", err)
	case err == nil && after.Marker != found.Marker:
		v.schedule.inspectSoon()
	}
	return true
}
