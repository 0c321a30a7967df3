package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// marker is a server's marker as it was last read.
type marker struct {
	rules *rules

	run     protocol.Run    // that the server is in, which need not be the one that its marker names
	ourVote protocol.Marker // caches vote
	found   protocol.State

	lostRaces int        // writes in a row that came after another client's
	writeAt   clock.Mono // until then no marker is written
}

func (m *marker) setRun(run protocol.Run) { m.run, m.ourVote = run, "" }

// vote returns the marker with which the server votes for us; "" without a guard, where it needs none.
func (m *marker) vote() protocol.Marker {
	if m.ourVote == "" && m.rules.Guard > 0 {
		m.ourVote = m.rules.terms.Vote(m.run)
	}
	return m.ourVote
}

// standing returns how far the server is from its vote.
func (m *marker) standing() standing {
	if m.found.Marker == m.vote() { // the usual case, for which standingOf would format a marker
		return hasVote
	}
	return m.rules.standingOf(m.found.Marker, m.run)
}

// isOurs returns whether clients with our settings have written the marker.
func (m *marker) isOurs() bool { return m.found.Marker.Settings() == m.rules.settings }

// backOff delays the next write after another client was first: briefly, but up to a second if that goes on.
func (m *marker) backOff(now clock.Mono) {
	m.lostRaces++
	m.writeAt = now.Add(min(inspectOthers, pauseBetween<<min(m.lostRaces, 10)))
}

// resetBackOff is for a server that has its vote.
func (m *marker) resetBackOff() { m.lostRaces = 0 }

// standing is how far a server is from its vote, by its marker. One that lacks the vote may belong to other clients, see owner.
type standing uint8

const (
	unmarked standing = iota // new, or it lost its data
	legacy                   // to be migrated
	otherRun                 // restarted, or failed over
	hasNonce                 // votes when the same nonce has been there for a whole wait
	cleared                  // by Init: votes without a wait
	hasVote
)

// needsNonce returns whether the server's wait has yet to begin.
func (s standing) needsNonce() bool { return s < hasNonce }

// standingOf returns the standing of a server that has this marker in this run.
func (r *rules) standingOf(m protocol.Marker, run protocol.Run) standing {
	switch {
	case r.Guard == 0 && m.AdmitsUnguarded(), r.Guard > 0 && m == r.terms.Vote(run):
		return hasVote
	case m == "":
		return unmarked
	case m.IsLegacy():
		return legacy
	case m.Run() != run:
		return otherRun
	case m.IsCleared():
		return cleared
	}
	return hasNonce
}
