package voters

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/redlock/redlock/internal/cluster"
	"github.com/redlock/redlock/internal/voters/serverinfo"
	"github.com/stretchr/testify/require"
)

func TestHowManyOfThreeMastersMustNameOne(t *testing.T) {
	type row struct {
		witnesses           []string
		stage               markerStage
		after               time.Duration
		counts, restartWait bool
	}
	forRows(t, map[string]row{
		"one, to keep its vote":      {[]string{"b"}, hasVote, 9 * time.Second, true, false},
		"but within F":               {[]string{"b"}, hasVote, 10 * time.Second, false, false},
		"not one, to begin its wait": {[]string{"b"}, hasNonce, 0, false, true},
		"but both":                   {[]string{"b", "c"}, hasNonce, 0, true, false},
	}, func(t *testing.T, row row) {
		s := slotMaster{cfg: tableOf(voting).cfg}
		at := cluster.Location{ID: "a", Witnesses: map[string]clock.Instant{}}
		for _, id := range row.witnesses {
			at.Witnesses[id] = s.cfg.Clock.Now()
		}
		got := inspectionResult{server: serverinfo.Server{Run: thisRun}, cluster: clusterInfo{id: "a", masters: []string{"a", "b", "c"}}}
		s.heardFirstCensus(at)
		s.inspected(got)
		time.Sleep(row.after)
		require.Equal(t, row.counts, s.check(row.stage) == nil)
		require.Equal(t, row.restartWait, s.inspected(got))
	})
}
