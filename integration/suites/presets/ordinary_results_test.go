//go:build linux

package presets

import (
	"fmt"
	"strconv"

	"github.com/redlock/redlock/integration/harness/judge"
	"github.com/redlock/redlock/integration/markdown"
)

// ordinaryResult is what an ordinary day has cost both libraries on one site.
type ordinaryResult struct {
	site          string
	events        int
	ours, redsync judge.Cost
}

func ordinaryTable(results []ordinaryResult) string {
	rows := [][]string{{"set-up", "library", "calls", "failed", "of these, outside an outage",
		"false refusals", "held locks lost"}}
	add := func(site, library string, c judge.Cost) {
		row := []string{site, library}
		for _, n := range []int{c.Calls, c.Failed, c.Needless, c.FalseRefusals, c.Lost} {
			row = append(row, strconv.Itoa(n))
		}
		rows = append(rows, row)
	}
	for _, r := range results {
		add(r.site, "redlock", r.ours)
		add("", "redsync", r.redsync)
	}
	return markdown.Table(rows)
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
	verdict := "No violation"
	if failed {
		verdict = "A FAILED RUN"
	}
	return fmt.Sprintf("%s in %d events on %d set-ups: "+
		"%d nodes had a restart delay without a failover, %s. With redsync, %s",
		verdict, events, len(results), ours.Waited, describe(ours), describe(redsync))
}
