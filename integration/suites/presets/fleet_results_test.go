//go:build linux

package presets

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redlock/redlock/integration/harness/fleet"
	"github.com/redlock/redlock/integration/harness/worker"
)

// fleetResult is what one event has cost one library.
type fleetResult struct {
	fleet.Result
	setup, event string
	library      worker.Library
	pools        int
}

func fleetTable(results []fleetResult) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nset-up\tpools\tlibrary\tevent\trecovery\tdials per pool\tfailed calls")
	for _, r := range results {
		recovery := fmt.Sprintf("%.1f s", r.Recovery.Seconds())
		if r.Err != nil {
			recovery = "NONE"
		}
		fmt.Fprintf(table, "\n%s\t%d\t%s\t%s\t%s\t%.1f in %.0f s\t%d of %d",
			r.setup, r.pools, r.library, r.event, recovery,
			r.Dials, r.Watched.Seconds(), r.Calls.Failed, r.Calls.Made)
	}
	_ = table.Flush()
	return text.String()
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
