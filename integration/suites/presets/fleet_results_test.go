//go:build linux

package presets

import (
	"fmt"
	"slices"
	"time"

	"github.com/redlock/redlock/integration/harness/fleet"
	"github.com/redlock/redlock/integration/harness/worker"
	"github.com/redlock/redlock/integration/markdown"
)

// fleetResult is what one event has cost one library.
type fleetResult struct {
	fleet.Result
	setup, event string
	library      worker.Library
}

// fleetTable has a row for each event, with the libraries side by side.
func fleetTable(results []fleetResult) string {
	rows := [][]string{{"set-up", "event", "time to recover", "dials per pool", "failed calls",
		"redsync: time", "dials", "failed calls"}}
	firstColumn := map[worker.Library]int{worker.Redlock: 2, worker.Redsync: 5}
	for _, r := range results {
		i := slices.IndexFunc(rows, func(row []string) bool {
			return row[0] == r.setup && row[1] == r.event
		})
		if i < 0 {
			i, rows = len(rows), append(rows, []string{r.setup, r.event, "", "", "", "", "", ""})
		}
		copy(rows[i][firstColumn[r.library]:], r.cells())
	}
	return markdown.Table(rows)
}

func (r fleetResult) cells() []string {
	recovery := seconds(r.Recovery)
	if r.Err != nil {
		recovery = "NONE"
	}
	return []string{
		recovery,
		fmt.Sprintf("%.1f in %.0f s", r.Dials, r.Watched.Seconds()),
		fmt.Sprintf("%d of %d", r.Calls.Failed, r.Calls.Made),
	}
}

// fleetSentence gives the failovers no part in its figures: they measure the restart delay.
func fleetSentence(results []fleetResult, library worker.Library) string {
	var events, made, failed int
	var recovery time.Duration
	var dials float64
	for _, r := range results {
		if r.library != library {
			continue
		}
		events++
		if r.event != fleet.Failover.Name {
			recovery, dials = max(recovery, r.Recovery), max(dials, r.Dials)
			made, failed = made+r.Calls.Made, failed+r.Calls.Failed
		}
	}
	return fmt.Sprintf("%s recovers from %d events; failovers aside, within %.1f s "+
		"and %.1f dials per pool, and %d of %d calls fail",
		library, events, recovery.Seconds(), dials, failed, made)
}
