package voters

import (
	"cmp"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// This file sends the compare-and-set by which a node writes its server's marker, roster, or both.

// markReply is a server's answer to a compare-and-set of the marker or the roster.
type markReply struct {
	refusal error // why the server has refused the write; the other fields are then zero

	stored        protocol.State // what the server stores afterwards
	asked         clock.Instant  // when the commands left
	replaced      bool           // this write has replaced the stored state
	turnedGuardOn bool           // this write has shut out best-effort clients that used the server
}

// sendMark sends a compare-and-set of the marker or the roster. ok is false if the connection
// broke. Unless the server has refused, the caller gives the reply's roster to the seatKeeper at
// once.
func sendMark(c Conn, cfg *config, m protocol.Mark) (_ markReply, ok bool) {
	load := protocol.MarkScript().Load()
	cmds, asked := m.Commands(), cfg.Now()
	first, lastUse := []redis.Cmder{load}, protocol.ReadGuardField(m.Key)
	// This write would shut best-effort clients out. Ask whether any have used the server, so that
	// the operator can be told.
	if m.From.Marker.AdmitsUnguarded() && !m.To.Marker.AdmitsUnguarded() {
		first = append(first, lastUse)
	}
	// The commands go in one pipeline, or a SCRIPT FLUSH could come between.
	if !c.Exchange(append(first, cmds...)...) {
		return markReply{}, false
	}
	stored, replaced, err := m.Result(cmds)
	if err != nil {
		return markReply{refusal: cmp.Or(load.Err(), err)}, true
	}
	turnedGuardOn := replaced && protocol.GuardUse(lastUse.Val()) == protocol.GuardOff
	return markReply{stored: stored, asked: asked, replaced: replaced, turnedGuardOn: turnedGuardOn}, true
}
