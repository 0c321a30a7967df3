package telemetry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// step is the time for which one character of a timeline stands.
const step = 30 * time.Second

// timeline is what one pool exports, and which page must fire meanwhile.
type timeline struct {
	quorum int      // 0 for a majority
	votes  []string // by node: 1, 0, or _ while there is no such series
	calls  string   // x while calls fail for lack of a quorum; empty if nobody calls
	pages  string   // S if locks have stopped, R for the risk that they will, and . for no page
}

var alertOf = map[rune]string{'S': "RedlockNoQuorum", 'R': "RedlockNextFailureStopsLocks"}

var timelines = map[string]timeline{
	"the only node dies": {
		votes: []string{"11000000000011"},
		calls: "..xxxxxxxxxx..",
		pages: "....SSSSSSSS..",
	},
	"one of two nodes dies": {
		votes: []string{"110000", "111111"},
		pages: "....SS",
	},
	"all three nodes die": {
		votes: []string{"110000", "110000", "110000"},
		pages: "....SS",
	},
	"three nodes die in turn, and return": {
		votes: []string{
			"1000000000000000001",
			"1111100000000001111",
			"1111111100000111111",
		},
		calls: ".....xxxxxxxxxx....",
		pages: "...RRSSSSSSSSSSRRR.",
	},
	"a second node dies before the first has paged": {
		votes: []string{
			"100000",
			"110000",
			"111111",
		},
		pages: "...SSS",
	},
	"four nodes die in turn": {
		votes: []string{
			"10000000",
			"11111000",
			"11111110",
			"11111111",
		},
		pages: "...RRSSS",
	},
	"five nodes die in turn": {
		votes: []string{
			"100000000000",
			"111100000000",
			"111111110000",
			"111111111000",
			"111111111100",
		},
		pages: "......RRSSSS",
	},
	"a quorum of all three": {
		quorum: 3,
		votes:  []string{"110000", "111111", "111111"},
		pages:  "....SS",
	},
	"a quorum of four in five": {
		quorum: 4,
		votes: []string{
			"1000000",
			"1111100",
			"1111111",
			"1111111",
			"1111111",
		},
		pages: "...RRSS",
	},
	"a process starts during the outage": {
		votes: []string{"___0000", "___0000", "___1111"},
		pages: ".....SS",
	},
	"a failed scrape interrupts the page only once": {
		votes: []string{"1000_0000"},
		pages: "...S.SSSS",
	},
	"an outage that has ended does not page again": {
		votes: []string{"1000011111111111"},
		calls: ".xxxx...........",
		pages: "...SS...........",
	},
	"calls fail although a quorum votes": {
		votes: []string{
			"1000000000000",
			"1111111111111",
			"1111111111111",
		},
		calls: "....xxxxxxxxx",
		pages: "...RRRRRRRSSS",
	},
	"the only node restarts or fails over": {
		votes: []string{"111001111111111"},
		calls: "...xx..........",
		pages: "...............",
	},
	"a paced rolling restart": {
		votes: []string{
			"100111111",
			"111001111",
			"111110011",
		},
		pages: ".........",
	},
	"paced reboots, which the runbook says to silence": {
		votes: []string{
			"10001111111",
			"11110001111",
			"11111110001",
		},
		pages: "...R..R..R.",
	},
	"paced reboots of five nodes": {
		votes: []string{
			"10001111",
			"11110001",
			"11111111",
			"11111111",
			"11111111",
		},
		pages: "........",
	},
}

// The timelines are pools of one process, so no rule may mix them up.
func TestAPageTellsAnOutageFromARisk(t *testing.T) {
	t.Parallel()
	for _, scrape := range []time.Duration{15 * time.Second, 30 * time.Second} {
		var series, checks []object
		for pool, timeline := range timelines {
			series = append(series, timeline.series(pool, scrape)...)
			checks = append(checks, timeline.checks(pool)...)
		}
		rules, err := filepath.Abs("../../docs/alerts.yaml")
		require.NoError(t, err)
		text, err := json.Marshal(object{"rule_files": []string{rules}, "evaluation_interval": scrape.String(),
			"tests": []object{{"interval": scrape.String(), "input_series": series, "promql_expr_test": checks}}})
		require.NoError(t, err)
		file := filepath.Join(t.TempDir(), "scraped every "+scrape.String())
		require.NoError(t, os.WriteFile(file, text, 0o600))
		testRules(t, file)
	}
}

// object is a part of promtool's test file. JSON is also YAML.
type object map[string]any

// series returns promtool's input for a pool that is scraped at this interval.
func (tl timeline) series(pool string, scrape time.Duration) (all []object) {
	add := func(name, labels, line string, value func(rune) any) {
		var values []string
		for _, c := range line {
			for range step / scrape {
				values = append(values, fmt.Sprint(value(c)))
			}
		}
		all = append(all, object{"series": fmt.Sprintf(`%s{instance="a",pool=%q%s}`, name, pool, labels), "values": strings.Join(values, " ")})
	}
	for i, line := range tl.votes {
		add("redlock_node_votes", fmt.Sprintf(`,redlock_node="%d"`, i), line, func(c rune) any {
			return strings.Replace(string(c), "_", "stale", 1)
		})
	}
	add("redlock_quorum", "", tl.pages, func(rune) any { return cmp.Or(tl.quorum, len(tl.votes)/2+1) })
	if failed := 0; tl.calls != "" {
		add("redlock_no_quorum_total", "", tl.calls, func(c rune) any {
			if c == 'x' {
				failed++
			}
			return failed
		})
	}
	return all
}

// checks returns the pages that promtool must find at each step.
func (tl timeline) checks(pool string) (all []object) {
	for i, c := range tl.pages {
		want := []object{}
		if c != '.' {
			want = append(want, object{"labels": fmt.Sprintf("{alertname=%q}", alertOf[c]), "value": 1})
		}
		all = append(all, object{"eval_time": (time.Duration(i) * step).String(), "exp_samples": want,
			"expr": fmt.Sprintf(`count by (alertname) (ALERTS{alertstate="firing", severity="page", pool=%q})`, pool)})
	}
	return all
}

// testRules runs a file of promtool's unit tests.
func testRules(t *testing.T, file string) {
	requireCommand(t, "promtool")
	out, err := exec.Command("promtool", "test", "rules", file).CombinedOutput()
	require.NoError(t, err, "%s", out)
}
