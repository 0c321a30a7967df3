package voters

import (
	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/roster"
)

// These steps of a Voter read and write its server's roster, the stored list that says which server
// has each of the keyspace's seats. A server counts only while it has a seat, so that it never
// votes beside its replacement (rules 6 and 7 of docs/safety.md). seat.go has the state, and
// seat_write.go the writes.

// Seat returns what the roster says of the server whose answers the node's goroutine has just read.
func (v *Voter) Seat() roster.SeatStatus { return v.seat.status() }

// AskRoster returns a command to send in front of requests that leave now, and to pass to
// HeardRoster before their answers are used. So this node's grant never counts without a recent
// reading of whom it knows to be evicted. It returns nil if the last reading will do. A server
// without a seat is always asked, so that it counts as soon as any client has seated it.
func (v *Voter) AskRoster(now clock.Instant) *redis.StringCmd { return v.seat.askRoster(now) }

// HeardRoster takes the reply to AskRoster, which left at the given time. If the roster has changed
// or cannot be read, the server is inspected soon.
func (v *Voter) HeardRoster(reply *redis.StringCmd, asked clock.Instant) {
	if v.seat.heardRoster(reply, asked) {
		v.schedule.inspectSoon()
	}
}

// syncRoster brings the server's roster up to date, and its claim to a seat one step further. It
// also reads the roster again if another node's claim needs this one as a witness. It returns false
// if the connection broke.
func (v *Voter) syncRoster(c Conn) bool {
	if !v.seat.isRead() || v.fault != nil {
		return true
	}
	v.reporter.advise(v.Seat().Damage)
	ok, refusal := v.seat.writeRoster(c, v.marker.stored, v.server)
	if !ok {
		return false
	}
	if refusal != nil {
		v.markUnfit("its stored list of nodes cannot be written", refusal)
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
