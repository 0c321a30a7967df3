package voters

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestMarkersCarryNoSecondsAndCompareWhole(t *testing.T) {
	m := marker{Agreement{Nodes: 5, Need: 3, Guard: 30 * time.Second, Failover: 15 * time.Second}.String(), "run", votes}
	require.Equal(t, m, parseMarker(m.String()))
	require.Equal(t, "redlock/2 n=5 k=3 guard=30000 failover=15000 stripes=1024 run=run votes", m.String())
	require.NotEqual(t, noMarker, m.String())
	for _, text := range []string{"", " ", "x", runField, runField + " ", strings.Repeat(runField, 3)} {
		require.NotEqual(t, votes, parseMarker(text).state)
	}
	require.Equal(t, "redlock/2 cleared run=r", marker{settings: cleared, run: "r"}.String())
	require.True(t, parseMarker("redlock/2 cleared run=r").isCleared())
}
