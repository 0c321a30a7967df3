package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/protocol"
	"github.com/stretchr/testify/require"
)

func TestAVoteEndsWithItsRun(t *testing.T) {
	guarded, _ := guardedAndNot()
	m := serverMarker{cfg: guarded}
	require.Equal(t, unmarked, m.stage())
	m.stored.Marker = guarded.agreement.Vote("a-0")
	for run, want := range map[protocol.Run]markerStage{"a-0": hasVote, "a-1": otherRun, "b-0": otherRun} {
		m.setRun(run)
		require.Equal(t, want, m.stage(), run)
		require.Equal(t, run, m.vote().Run())
	}
}

func TestLostRacesDelayAWriteByASecondAtMost(t *testing.T) {
	for races, want := range map[int]time.Duration{1: ms(4), 2: ms(8), 100: time.Second} {
		var m serverMarker
		for range races {
			m.backOff(0)
		}
		require.Equal(t, want, m.notBefore.SinceEpoch(), races)
	}
}
