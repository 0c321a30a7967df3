package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// marker is a server's marker as it was last read.
type serverMarker struct {
	cfg *config

	run     protocol.Run    // that the server is in, which need not be the one that its marker names
	ourVote protocol.Marker // caches vote
	stored  protocol.State

	lostRaces int        // writes in a row that came after another client's
	notBefore clock.Mono // until then no marker is written
}

func (m *serverMarker) setRun(run protocol.Run) { m.run, m.ourVote = run, "" }

// vote returns the marker with which the server votes for us; "" without a guard, where it needs none.
func (m *serverMarker) vote() protocol.Marker {
	if m.ourVote == "" && m.cfg.Guard > 0 {
		m.ourVote = m.cfg.agreement.Vote(m.run)
	}
	return m.ourVote
}

// standing returns how far the server is from its vote.
func (m *serverMarker) stage() markerStage {
	if m.stored.Marker == m.vote() { // the usual case, for which standingOf would format a marker
		return hasVote
	}
	return m.cfg.stageOf(m.stored.Marker, m.run)
}

// isOurs returns whether clients with our settings have written the marker.
func (m *serverMarker) isOurs() bool { return m.stored.Marker.Settings() == m.cfg.settingsText }

// backOff delays the next write after another client was first: briefly, but up to a second if that goes on.
func (m *serverMarker) backOff(now clock.Mono) {
	m.lostRaces++
	m.notBefore = now.Add(min(shortInterval, minPause<<min(m.lostRaces, 10)))
}

// resetBackOff is for a server that has its vote.
func (m *serverMarker) resetBackOff() { m.lostRaces = 0 }

// standing is how far a server is from its vote, by its marker. One that lacks the vote may belong to other clients, see owner.
type markerStage uint8

const (
	unmarked markerStage = iota // new, or it lost its data
	legacy                      // to be migrated
	otherRun                    // restarted, or failed over
	hasNonce                    // votes when the same nonce has been there for a whole wait
	cleared                     // by Init: votes without a wait
	hasVote
)

// needsNonce returns whether the server's wait has yet to begin.
func (stage markerStage) needsNonce() bool { return stage < hasNonce }

// standingOf returns the standing of a server that has this marker in this run.
func (cfg *config) stageOf(m protocol.Marker, run protocol.Run) markerStage {
	switch {
	case cfg.Guard == 0 && m.AdmitsUnguarded(), cfg.Guard > 0 && m == cfg.agreement.Vote(run):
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
