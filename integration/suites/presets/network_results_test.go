//go:build linux

package presets

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock/redlock/integration/harness/network"
	"github.com/redlock/redlock/integration/markdown"
)

// networkResult is what one event has cost both libraries on one set-up.
type networkResult struct {
	network.Result
	event string
	setup network.Setup
}

func (r *networkResult) ofServers() bool { return r.Ours.Outage != nil }

var networkColumns = []string{
	"failed calls: running pools", "new pools", "false refusals", "locks lost", "dials", "slowest call",
}

// networkTable has two rows for each event and number of servers, summed over their set-ups.
// An outage of servers has one row for each set-up, and none for redsync.
func networkTable(results []*networkResult) string {
	rows := [][]string{append([]string{"event", "servers", "library"}, networkColumns...)}
	for len(results) > 0 {
		first, n := results[0], 1
		if first.ofServers() {
			rows = append(rows,
				append([]string{first.event, first.setup.String(), "redlock"}, costCells(first.Ours)...))
			results = results[1:]
			continue
		}
		for n < len(results) && results[n].event == first.event &&
			results[n].setup.Servers == first.setup.Servers {
			n++
		}
		ours, redsync := networkTotals(results[:n])
		rows = append(rows,
			append([]string{first.event, fmt.Sprint(first.setup.Servers), "redlock"}, costCells(ours)...),
			append([]string{"", "", "redsync"}, costCells(redsync)...))
		results = results[n:]
	}
	return markdown.Table(rows)
}

// networkSentence leaves the outages of servers out of the comparison, since redsync meets none.
func networkSentence(results []*networkResult) string {
	var compared, outages []*networkResult
	for _, r := range results {
		if r.ofServers() {
			outages = append(outages, r)
		} else {
			compared = append(compared, r)
		}
	}
	var sentences []string
	if len(compared) > 0 {
		sentences = append(sentences, comparisonSentence(compared))
	}
	if len(outages) > 0 {
		ours, _ := networkTotals(outages)
		sentences = append(sentences, fmt.Sprintf("In %d cases of paused servers or broken proxies, "+
			"without redsync, all %d calls kept their time limits.", len(outages), allCalls(ours).Made))
	}
	return strings.Join(sentences, " ")
}

func comparisonSentence(results []*networkResult) string {
	describe := func(c network.Cost) string {
		calls := allCalls(c)
		return fmt.Sprintf("%d of %d calls failed, %d refusals were false, and %d held locks were lost, "+
			"with %d dials", calls.Failed, calls.Made, calls.Refused, c.Lost, c.Dials)
	}
	ours, redsync := networkTotals(results)
	return fmt.Sprintf("No violation in %d cases, outages included: %s. With redsync, %s.",
		len(results), describe(ours), describe(redsync))
}

// String has a line for each library, and examples of our errors.
func (r *networkResult) String() string {
	var text strings.Builder
	line := func(library string, c network.Cost) {
		fmt.Fprintf(&text, "\n%s:", library)
		for i, cell := range costCells(c) {
			fmt.Fprintf(&text, " %s %s;", networkColumns[i], cell)
		}
	}
	fmt.Fprint(&text, "the machine has delayed the timetable by up to ", r.Delay.Round(time.Millisecond))
	line("redlock", r.Ours)
	if r.ofServers() {
		fmt.Fprint(&text, r.Ours.Outage)
	} else {
		line("redsync", r.Redsync)
	}
	for _, pools := range [][]network.Calls{r.Ours.Running, r.Ours.New} {
		if example := network.Sum(pools...).Example; example != "" {
			fmt.Fprint(&text, "\none of our errors, ", example)
		}
	}
	return text.String()
}

func networkTotals(results []*networkResult) (ours, redsync network.Cost) {
	add := func(sum *network.Cost, c network.Cost) {
		sum.Running, sum.New = append(sum.Running, c.Running...), append(sum.New, c.New...)
		sum.Lost, sum.Dials = sum.Lost+c.Lost, sum.Dials+c.Dials
	}
	for _, r := range results {
		add(&ours, r.Ours)
		add(&redsync, r.Redsync)
	}
	return ours, redsync
}

func costCells(c network.Cost) []string {
	failed := func(pools []network.Calls) string {
		sum := network.Sum(pools...)
		return fmt.Sprintf("%d of %d", sum.Failed, sum.Made)
	}
	return []string{failed(c.Running), failed(c.New),
		fmt.Sprint(allCalls(c).Refused), fmt.Sprint(c.Lost), fmt.Sprint(c.Dials),
		fmt.Sprintf("%.1f s", allCalls(c).Slowest.Seconds())}
}

func allCalls(c network.Cost) network.Calls {
	return network.Sum(slices.Concat(c.Running, c.New)...)
}
