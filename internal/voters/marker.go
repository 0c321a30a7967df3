package voters

import (
	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/protocol"
)

// Rule 3 (docs/safety.md): a server that has restarted, failed over or been flushed may have
// forgotten a lock, and would grant it a second time. Watching the connection cannot detect that,
// as a flush breaks none. So each server stores a marker beside its locks, which names the clients'
// settings and the server's run: its process and its last promotion. A loss of data removes the
// marker, and a restart or a failover leaves one that names another run. Every request carries the
// marker of a vote in the present run, and the script compares the two, so there is no moment
// between the check and the grant.
//
// A marker that is not a vote is a nonce, a random value that becomes a vote when it has stayed for
// a restart delay (rule 4).

// serverMarker is a server's marker as it was last read.
type serverMarker struct {
	cfg *config

	// run is the run that the server is in, which need not be the one that its marker names.
	run     protocol.Run
	ourVote protocol.Marker // caches vote
	stored  protocol.State  // the marker, with its note and the roster

	// The back-off after a compare-and-set that another client has won.
	lostRaces int        // how many in a row
	notBefore clock.Mono // no marker is written before this time
}

// setRun says which run the server is in.
func (m *serverMarker) setRun(run protocol.Run) { m.run, m.ourVote = run, "" }

// vote returns the marker with which the server votes for us in its present run; "" without a
// guard, where it needs none.
func (m *serverMarker) vote() protocol.Marker {
	if m.ourVote == "" && m.cfg.Mode() == Guarded {
		m.ourVote = m.cfg.agreement.Vote(m.run)
	}
	return m.ourVote
}

// stage returns how far the server is from its vote.
func (m *serverMarker) stage() markerStage {
	if m.stored.Marker == m.vote() { // the usual case, for which stageOf would format a marker
		return hasVote
	}
	return m.cfg.stageOf(m.stored.Marker, m.run)
}

// hasOurSettings returns whether the marker names exactly our settings. Steps that do not go
// through the permission to take a node over check that first, so that they never change a server
// of other clients.
func (m *serverMarker) hasOurSettings() bool { return m.stored.Marker.Settings() == m.cfg.settingsText }

// backOff delays the next write after another client was first. The pause doubles each time, from
// milliseconds up to a second, so that clients that keep undoing each other's writes do not flood
// the server.
func (m *serverMarker) backOff(now clock.Mono) {
	m.lostRaces++
	m.notBefore = now.Add(min(shortInterval, minPause<<min(m.lostRaces, 10)))
}

// resetBackOff makes the next back-off short again. It is for a server that has its vote.
func (m *serverMarker) resetBackOff() { m.lostRaces = 0 }

// markerStage is how far a server is from its vote, by its marker. Later stages compare greater.
// The stage does not say whose marker it is: one of clients with other settings counts as hasNonce
// at best, see markerAuthor.
type markerStage uint8

const (
	unmarked markerStage = iota // no marker: the server is new, or has lost its data
	legacy                      // a marker of the format redlock/1, which is to be migrated
	otherRun                    // a marker of another run: the server has restarted, or failed over
	// hasNonce means that the server votes when the same nonce has been there for a whole restart
	// delay.
	hasNonce
	// cleared means that redlock init has declared the server free of locks: it gets its vote
	// without a delay.
	cleared
	hasVote // our vote, for its present run
)

// needsNonce returns whether the server's restart delay has yet to begin.
func (stage markerStage) needsNonce() bool { return stage < hasNonce }

// stageOf returns the stage of a server that has this marker in this run. For a pool without a
// guard, every server votes that is not marked by clients with a guard.
func (cfg *config) stageOf(m protocol.Marker, run protocol.Run) markerStage {
	switch {
	case cfg.Mode() == BestEffort && m.AdmitsUnguarded(), cfg.Mode() == Guarded && m == cfg.agreement.Vote(run):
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
