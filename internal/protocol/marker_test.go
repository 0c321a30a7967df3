package protocol

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMarkersKeepTheirStoredText(t *testing.T) {
	const settings = "redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024"
	a, run := Agreement{Nodes: 5, Need: 3, Guard: 30 * time.Second, Failover: 15 * time.Second}, NewRun("p", "q")
	for want, m := range map[string]Marker{
		settings + " run=p-q votes":                  a.Vote(run),
		settings + " run=p-q new=[0-9a-f]{32}":       a.Nonce(run, ""),
		settings + " run=p-q nonce=[0-9a-f]{32}":     a.Nonce(run, a.Vote(run)),
		"redlock/2 cleared run=p-q new=[0-9a-f]{32}": Clearing(run),
		"redlock/2 cleared run=p-q":                  Cleared(run),
	} {
		require.Regexp(t, "^"+want+"$", m)
		require.Equal(t, run, m.Run())
		require.Equal(t, m == a.Vote(run), m.IsVote(), m)
		require.Equal(t, m == Cleared(run), m.IsCleared(), m)
		read, ok := m.Agreement()
		require.Equal(t, !m.IsByInit(), ok && read == a, m)
	}
	for _, m := range []Marker{Unmatched, "", " ", "x", runInfix, runInfix + " ", Marker(strings.Repeat(runInfix, 3))} {
		require.False(t, m.IsVote(), "%q", m)
	}
}

func TestANoteCountsForItsMarkerOnly(t *testing.T) {
	s := Marker("m").With(Note{Nodes: 3, Quarantine: time.Second - 1})
	require.Equal(t, "nodes=3 quarantine=1000 for m", s.note)
	require.Equal(t, Note{Nodes: 3, Quarantine: time.Second}, s.Note())
	s.Marker = "another"
	require.Zero(t, s.Note())
}
