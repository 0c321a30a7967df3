package voters

import (
	"context"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/reason"
)

// These steps of a Voter choose the marker that requests ask for, and write markers. The marker is
// the value on a server that says whether it votes (marker.go). It is either a vote, or a nonce
// that has to stay for a restart delay first.
//
// This is part of rule 4 (docs/safety.md). Every write is a compare-and-set against the marker that
// we last read. If the server has lost its data again since, or another client has begun a new
// delay, the write fails. So a vote can only replace the very nonce whose delay was measured.

// Marker returns the marker that a request must find on the server to get a vote; "" if every
// server without a marker votes.
func (v *Voter) Marker() protocol.Marker { return v.wantedMarker }

// DoubtMarker says that a request did not find the marker that it asked for. If that is news,
// because the node was thought to vote, the server is inspected soon.
func (v *Voter) DoubtMarker() {
	if v.explainer.votes(v.node) && v.wantedMarker != protocol.Unmatched {
		v.schedule.inspectSoon()
	}
}

// chooseMarker sets the marker that requests ask for. That is normally the vote of the present run,
// even while the node is waiting, so that it counts as soon as any client has written its vote. But
// if this pool knows better than a vote marker would, requests ask for a marker that no server has:
// when the server has a fault, may have lost keys within its run, or is excluded for its clock.
func (v *Voter) chooseMarker() {
	until := v.clocks.excludedUntil(v.node)
	switch {
	case v.fault != nil, v.marker.stored.Marker.IsVote() && v.table.isMarkerInvalid(v.node):
		v.wantedMarker = protocol.Unmatched
	case v.cfg.Clock.Mono() < until:
		v.wantedMarker = protocol.Unmatched
		v.schedule.inspectBy(until)
	default:
		v.wantedMarker = v.marker.vote()
	}
}

// writeNonce begins a restart delay for all clients, by replacing the marker with a new nonce and
// the given note.
func (v *Voter) writeNonce(c Conn, n protocol.Note) {
	// The only node has no others to copy fence counters from. If its own have to jump past fences
	// that it may have lost, they do so together with the nonce (rule 9).
	var counters map[string]string
	if len(v.cfg.Nodes) == 1 {
		var ok bool
		if counters, ok = v.jumpPastLostFences(c, nil); !ok {
			return
		}
	}
	nonce := v.cfg.agreement.Nonce(v.server.Run, v.marker.stored.Marker).With(n)
	// If the guard is only our default, and the server is empty, it may be meant for best-effort
	// clients. They may remove a tentative nonce.
	if v.settings.isTentative() {
		nonce.Guard = protocol.GuardTentative
	}
	v.replaceMarker(c, nonce, counters)
}

// writeVote gives the node its vote. The same compare-and-set first raises its fence counters to
// the given ones.
func (v *Voter) writeVote(c Conn, counters map[string]string) {
	v.replaceMarker(c, protocol.State{Marker: v.cfg.agreement.Vote(v.server.Run)}, counters)
}

// migrateLegacy replaces a marker of the format redlock/1 by a nonce, which shuts the clients of
// that format out. But their least ACL rule has no GETRANGE, without which we could neither renew
// nor release. So that command is tried first, and if it is forbidden, they keep the node.
func (v *Voter) migrateLegacy(c Conn) {
	trial := redis.NewStringCmd(context.Background(), "getrange", v.stateKey+":probe", 0, 0)
	switch {
	case !c.Exchange(trial):
	case redis.HasErrorPrefix(trial.Err(), "NOPERM"):
		v.markUnfit("it is not migrated from "+protocol.LegacyFormat, reason.Text("grant its user +getrange"))
	default:
		v.reporter.advise(reason.Format("it is being migrated from %s, whose clients are refused from now on: a restart delay begins",
			protocol.LegacyFormat))
		v.writeNonce(c, protocol.Note{})
	}
}

// replaceMarker writes another marker, with the given fence counters, if the last one that we read
// is still there. A vote is written together with the server's seat in the roster, or not at all.
// Whether we or another client were first, it then decides anew by the marker that the server has
// afterwards.
func (v *Voter) replaceMarker(c Conn, to protocol.State, counters map[string]string) {
	mark := protocol.Mark{Key: v.stateKey, From: v.marker.stored, To: to, Counters: withResyncs(counters, v.prober.resyncs)}
	if to.Marker.IsVote() {
		var seated bool
		if mark.Roster, seated = v.seat.writeWithVote(); !seated {
			return
		}
	}
	reply, ok := sendMark(c, v.cfg, mark)
	if !ok {
		return
	}
	if reply.refusal != nil {
		v.markUnfit("the library's state cannot be written", reply.refusal)
		return
	}
	if reply.turnedGuardOn {
		v.reporter.advise(reasonGuardTurnedOn)
	}
	v.seat.setReading(reply.stored, v.server, reply.asked)
	if !reply.replaced {
		v.marker.backOff(v.cfg.Clock.Mono())
	}
	v.setMarker(reply.stored)
	v.decide(c)
}
