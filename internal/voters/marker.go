package voters

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strings"
	"time"

	"github.com/redlock/redlock/internal/clock"
)

// A marker is the settings that all clients of the keyspace share, the server's run, and what this run may do:
//
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> votes
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> nonce=<128 random bits>
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> new=<128 random bits>
//	redlock/2 cleared run=<run>
//
// Requests carry the first, and a server compares it as a whole. The second and the third are watched; the third is where
// there was no marker before. The last is written by an operator who knows that nothing is held (Init). A marker holds no time: a
// clock that was set would end the guard.
//
// A marker of the earlier format is read, and replaced by a nonce if it has our quorums:
//
//	redlock/1 n=5 k=3 guard=30000 stripes=1024 run=<process> steady
const (
	markerField = "marker" // of the hash with the fence counters
	noteField   = "note"

	anyFormat    = "redlock/"
	legacyFormat = "redlock/1"
	legacyVotes  = "steady"

	format    = "redlock/2"
	runField  = " run="
	votes     = "votes"
	nonceWord = "nonce="
	newWord   = "new="
	cleared   = format + " cleared"

	noMarker = "none" // what a server is asked for that must not vote; equal to no marker
)

type marker struct {
	settings, run, state string
}

func parseMarker(text string) marker {
	settings, rest, _ := strings.Cut(text, runField)
	run, state, _ := strings.Cut(rest, " ")
	return marker{settings, run, state}
}

func (m marker) String() string {
	return strings.TrimSuffix(m.settings+runField+m.run+" "+m.state, " ")
}

func (m marker) isCleared() bool { return m.settings == cleared && m.state == "" }

func (m marker) votes() bool { return m.state == votes || m.isLegacy() && m.state == legacyVotes }

func (m marker) isLegacy() bool { return strings.HasPrefix(m.settings, legacyFormat+" ") }

// Settings returns the clients' settings from a marker. ok is false if text is no marker.
func Settings(text string) (settings string, ok bool) {
	return parseMarker(text).settings, strings.HasPrefix(text, anyFormat)
}

// isNew returns whether the server had no marker before this one.
func (m marker) isNew() bool { return strings.HasPrefix(m.state, newWord) }

// newNonce returns the state of a run that has to wait. found is the marker that was there before.
func newNonce(found string) string {
	var bits [16]byte
	_, _ = rand.Read(bits[:]) // never fails
	word := nonceWord
	if found == "" {
		word = newWord
	}
	return word + hex.EncodeToString(bits[:])
}

// note is what a marker has no room for, as clients compare its text. It is stored beside the marker, and counts for that marker only:
//
//	nodes=3 quarantine=0 for <marker>
type note struct {
	nodes      int           // of a cleared marker: how many nodes Init was given
	quarantine time.Duration // of a nonce: foreign locks may be held for that long
}

const noteLayout = "nodes=%d quarantine=%d"

// text returns the note as it is stored beside the given marker.
func (n note) text(marker string) string {
	if n == (note{}) {
		return ""
	}
	return fmt.Sprintf(noteLayout+" for %s", n.nodes, (n.quarantine + time.Millisecond - 1).Milliseconds(), marker)
}

// parseNote returns the note of a marker; none if text is about another one.
func parseNote(text, marker string) (n note) {
	if text, ok := strings.CutSuffix(text, " for "+marker); ok {
		var ms int64
		_, _ = fmt.Sscanf(text, noteLayout, &n.nodes, &ms)
		n.quarantine = time.Duration(min(max(0, ms), clock.Forever.Milliseconds())) * time.Millisecond
	}
	return n
}
