package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
	"github.com/redlock/redlock/internal/voters/serverinfo"
)

// This file has a seatKeeper's writes to its server's roster: what is written, when, and how often.
// seat.go has the argument.

// MaxRosterWrites bounds the writes to one node's roster in each shortInterval, whatever other
// clients do.
const MaxRosterWrites = 16

// writeWindow counts the recent writes to a roster, for MaxRosterWrites.
type writeWindow struct {
	count int
	since clock.Mono
}

// writeRoster writes what the server's roster lacks: the latest records, or its own claim. The
// write leaves the marker as it is, but fails if the marker or the roster differs from found, our
// last reading. ok is false if the connection broke. refusal is nil unless the server has refused
// the write and is therefore unfit (noteWrite).
func (s *seatKeeper) writeRoster(c Conn, found protocol.State, server serverinfo.Server) (ok bool, refusal error) {
	// A marker of redlock init does not show that the server is ours, and a pool that may not
	// replace it must change nothing else either.
	if !s.mayWrite(found.Marker, server.Run) || found.Marker.IsByInit() && s.settings.permission(s.node).forbidsWrites() {
		return true, nil
	}
	swap := s.nextWrite()
	if swap == (protocol.Swap{}) {
		return true, nil
	}
	if retryAt, allowed := s.countWrite(s.cfg.Clock.Mono()); !allowed {
		s.schedule.inspectBy(retryAt)
		return true, nil
	}
	reply, ok := sendMark(c, s.cfg, protocol.Mark{Key: s.stateKey, From: found, To: found, Roster: swap})
	if !ok {
		return false, nil
	}
	refused := reply.refusal != nil
	if !refused {
		s.setReading(reply.stored, server, reply.asked)
	}
	switch fit := s.noteWrite(refused); {
	case !fit:
		return true, reply.refusal
	case !refused && reply.stored.Marker != found.Marker:
		s.schedule.inspectSoon()
	}
	return true, nil
}

// mayWrite returns whether a server with this marker, in this run, is ready for a roster. It is
// once it has our marker for that run, which shows that it does not belong to other clients. A
// marker of redlock init is about to become a vote, and a write would delay that: it is worth it
// only if some node needs a claim.
func (s *seatKeeper) mayWrite(m protocol.Marker, run protocol.Run) bool {
	return m.Run() == run && (m.Settings() == s.cfg.settingsText || m.IsByInit() && s.roster.HasClaimant())
}

// nextWrite returns the compare-and-set that gives the server's roster what it lacks; the zero
// value if there is nothing to write.
func (s *seatKeeper) nextWrite() protocol.Swap {
	return s.roster.NextWrite(s.node, s.table.presence(), s.cfg.Clock.Wall())
}

// countWrite counts a write against MaxRosterWrites. If it is one too many, ok is false, and the
// next may be tried at retryAt.
func (s *seatKeeper) countWrite(now clock.Mono) (retryAt clock.Mono, ok bool) {
	if now >= s.writes.since.Add(shortInterval) {
		s.writes.count, s.writes.since = 0, now
	}
	s.writes.count++
	return s.writes.since.Add(shortInterval), s.writes.count <= MaxRosterWrites
}

// noteWrite notes whether the server has refused a write to its roster, and returns whether it is
// still fit to vote. After a refusal, a server that has its seat keeps it, and gets no more writes
// for a while. Any other is unfit, as it cannot claim one.
func (s *seatKeeper) noteWrite(refused bool) (fit bool) {
	if s.roster.SetRefusesWrites(s.node, refused); !refused {
		return true
	}
	if !s.status().Counts() {
		return false
	}
	s.writes.count = MaxRosterWrites
	s.table.wake() // other nodes' claims need not wait for this witness
	return true
}

// writeWithVote returns the change of the roster that has to be stored together with a vote. ok is
// false if the server has no right to its seat, and so must not get the vote.
func (s *seatKeeper) writeWithVote() (_ protocol.Swap, ok bool) {
	if s.roster == nil {
		return protocol.Swap{}, true
	}
	return s.roster.WriteWithVote(s.node, s.witnessed)
}
