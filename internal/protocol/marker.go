package protocol

import (
	"crypto/rand"
	"encoding/hex"
	"strings"
)

// Marker says whether a server votes. It has the settings that all clients of the keyspace share,
// the server's run, and the state of that run:
//
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> votes
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> nonce=<128 random bits>
//	redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=<run> new=<128 random bits>
//	redlock/2 cleared run=<run>
//
// Requests carry the first, and a server compares it as a whole. The second and the third are
// watched; the third is where there was no marker before. The last is written by redlock init. A
// marker holds no time; see Stamp.
//
// A marker of the earlier format is read, but never written:
//
//	redlock/1 n=5 k=3 guard=30000 stripes=1024 run=<process> steady
//
// A Marker is the stored text, which may be damaged. It is empty if the server has none.
type Marker string

// Unmatched equals no stored marker. Requests carry it to a server that must not vote.
const Unmatched Marker = "none"

// The versions of the stored format.
const (
	anyFormat     = "redlock/"
	LegacyFormat  = anyFormat + "1"
	currentFormat = anyFormat + "2"
)

const (
	clearedSettings = currentFormat + " cleared"
	runInfix        = " run="

	stateVotes       = "votes"
	stateLegacyVotes = "steady"
	stateNonce       = "nonce="
	stateNew         = "new="
)

// Vote returns the marker of a server that votes in this run.
func (a Agreement) Vote(run Run) Marker { return newMarker(a.String(), run, stateVotes) }

// Nonce returns a unique marker for a run that has to wait. old is the marker that it replaces.
func (a Agreement) Nonce(run Run, old Marker) Marker {
	if old == "" {
		return newMarker(a.String(), run, stateNew+nonceBits())
	}
	return newMarker(a.String(), run, stateNonce+nonceBits())
}

// Cleared returns the marker of a run in which no lock is held.
func Cleared(run Run) Marker { return newMarker(clearedSettings, run, "") }

// Clearing returns the unique marker that redlock init writes before Cleared.
func Clearing(run Run) Marker { return newMarker(clearedSettings, run, stateNew+nonceBits()) }

func newMarker(settings string, run Run, state string) Marker {
	return Marker(strings.TrimSuffix(settings+runInfix+string(run)+" "+state, " "))
}

func nonceBits() string {
	var bits [16]byte
	_, _ = rand.Read(bits[:]) // never fails
	return hex.EncodeToString(bits[:])
}

// saltLen is how many of a nonce's last digits MarkScript chooses itself where there was no marker.
const saltLen = 16

// isSalted returns whether m is what MarkScript has made of a nonce for a server without a marker.
func (m Marker) isSalted(nonce Marker) bool {
	kept := len(nonce) - saltLen
	return nonce.IsNew() && len(m) == len(nonce) && m[:kept] == nonce[:kept]
}

type markerParts struct{ settings, run, state string }

func (m Marker) parts() markerParts {
	settings, rest, _ := strings.Cut(string(m), runInfix)
	run, state, _ := strings.Cut(rest, " ")
	return markerParts{settings, run, state}
}

// Settings returns the text before the run.
func (m Marker) Settings() string { return m.parts().settings }

// Run returns the run in which m was written.
func (m Marker) Run() Run { return Run(m.parts().run) }

// HasFormat returns whether m begins as the markers of all versions do.
func (m Marker) HasFormat() bool { return strings.HasPrefix(string(m), anyFormat) }

// IsLegacy returns whether m has the earlier format.
func (m Marker) IsLegacy() bool { return strings.HasPrefix(m.Settings(), LegacyFormat+" ") }

// IsVote returns whether m gives its run a vote, under whichever settings.
func (m Marker) IsVote() bool {
	state := m.parts().state
	return state == stateVotes || m.IsLegacy() && state == stateLegacyVotes
}

// IsNew returns whether the server had no marker before m.
func (m Marker) IsNew() bool { return strings.HasPrefix(m.parts().state, stateNew) }

// IsByInit returns whether redlock init wrote m, in either of its steps.
func (m Marker) IsByInit() bool { return m.Settings() == clearedSettings }

// IsCleared returns whether redlock init wrote m in its last step.
func (m Marker) IsCleared() bool { return m.IsByInit() && m.parts().state == "" }

// AdmitsUnguarded returns whether the lock script serves a pool without a restart guard beside m.
// Such a pool never reads the marker.
func (m Marker) AdmitsUnguarded() bool {
	return m == "" || strings.HasPrefix(string(m), clearedSettings)
}

// UnguardedError returns the reason for a pool without a restart guard that m does not admit.
func (m Marker) UnguardedError() error { return GuardedError{m.Settings()} }

// GuardedError says that a server's clients have a restart guard, and that we have none.
type GuardedError struct{ settings string }

func (e GuardedError) Error() string {
	theirs := "a restart guard"
	if a, ok := Marker(e.settings).Agreement(); ok {
		theirs = "WithRestartGuard(" + a.Guard.String() + ")"
	}
	return "its clients have " + theirs + ", this pool WithBestEffort: " + UseTheirs
}

// Run is a server's process since its last promotion.
type Run string

// NewRun returns the run of a server with this run_id and master_replid2.
func NewRun(process, promotion string) Run { return Run(process + "-" + promotion) }

// Split is the inverse of NewRun.
func (r Run) Split() (process, promotion string) {
	process, promotion, _ = strings.Cut(string(r), "-")
	return process, promotion
}

// IsValid returns whether a marker can name r.
func (r Run) IsValid() bool { return r != "" && !strings.ContainsAny(string(r), " =") }
