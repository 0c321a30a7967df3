//go:build linux

package presets

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/redlock/redlock/integration/harness/judge"
)

// ordinaryResult is what an ordinary day has cost both libraries on one site.
type ordinaryResult struct {
	site          string
	events        int
	ours, redsync judge.Cost
}

func ordinaryTable(results []ordinaryResult) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "\nsite\tlibrary\tcalls\tfailed\tof these, outside an outage\tfalse refusals\theld locks lost\tnodes that waited")
	row := func(site, library string, c judge.Cost) {
		fmt.Fprintf(table, "\n%s\t%s\t%d\t%d\t%d\t%d\t%d\t%d", site, library, c.Calls, c.Failed, c.Needless, c.FalseRefusals, c.Lost, c.Waited)
	}
	for _, r := range results {
		row(r.site, "redlock", r.ours)
		row("", "redsync", r.redsync)
	}
	_ = table.Flush()
	return text.String()
}

func ordinarySentence(results []ordinaryResult, failed bool) string {
	var events int
	var ours, redsync judge.Cost
	for _, r := range results {
		events, ours, redsync = events+r.events, ours.Plus(r.ours), redsync.Plus(r.redsync)
	}
	describe := func(c judge.Cost) string {
		return fmt.Sprintf("%d held locks were lost, %d refusals were false, and %d of %d calls failed, %d of them outside an outage",
			c.Lost, c.FalseRefusals, c.Failed, c.Calls, c.Needless)
	}
	verdict := "no violation"
	if failed {
		verdict = "A FAILED RUN"
	}
	return fmt.Sprintf("%s in %d events on %d sites: %d nodes waited, %s. With redsync, %s",
		verdict, events, len(results), ours.Waited, describe(ours), describe(redsync))
}
