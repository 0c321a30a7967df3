package report

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

func TestThePageBeginsWithFindingsAndSkippedParts(t *testing.T) {
	var out strings.Builder
	require.NoError(t, Page{Sections: []Section{
		{redlocktest.NewHistory(), Options{Title: "crash", Findings: []Fact{{"what failed", "<node 1>"}}}},
		{nil, Options{Title: "clock", Skipped: "no clocks"}},
	}}.Write(&out))
	header, body, _ := strings.Cut(out.String(), "</header>")
	for _, text := range []string{"1 of 2 skipped", "no clocks", "<th>what failed</th>", "&lt;node 1&gt;"} {
		require.Contains(t, header, text)
	}
	require.NotContains(t, body, "clock")
}

func TestFromHidesThePreparationUnlessACheckFailed(t *testing.T) {
	h := redlocktest.NewHistory()
	h.Add(redlocktest.Record{At: time.Second, Kind: redlocktest.NodeEvent, Client: "A", Node: "n", Text: "vote lost"})
	h.Add(redlocktest.Record{At: 40 * time.Second, Kind: redlocktest.NodeEvent, Client: "A", Node: "n", Text: "vote back"})
	h.Add(redlocktest.Record{At: 50 * time.Second, Kind: redlocktest.ClientEnded, Client: "A"})
	for _, err := range []error{nil, errors.New("broken")} {
		var out strings.Builder
		require.NoError(t, Write(&out, h, Options{From: 41 * time.Second, Err: err}))
		require.Equal(t, err != nil, strings.Contains(out.String(), "n has no vote"), "with the error %v", err)
	}
}

func TestANodeEndsInItsLastState(t *testing.T) {
	for text, class := range map[string]string{"vote lost": "novote", "lost": "away"} {
		page := pageOf(t, historyOf(
			redlocktest.Record{At: time.Second, Kind: redlocktest.NodeEvent, Client: "A", Node: "n", Text: text},
			redlocktest.Record{At: time.Minute, Kind: redlocktest.ClientEnded, Client: "A"}), Options{})
		bar := classed(elements(t, picturesOf(page)[0]), class)[0]
		require.InDelta(t, labels+plot, bar.num(t, "x")+bar.num(t, "width"), 1, text)
	}
}
