//go:build linux

package network

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyChanceOrATradeExcusesMoreFailedCalls(t *testing.T) {
	// pools returns 20 pools, of which the first n have failed calls.
	pools := func(n, failed int) []Calls {
		return append(slices.Repeat([]Calls{{Failed: failed}}, n), make([]Calls, 20-n)...)
	}
	running := func(ours, theirs []Calls) Result {
		return Result{Ours: Cost{Running: ours}, Redsync: Cost{Running: theirs}}
	}
	const trade = "An outage fails more calls\nthan with redsync."
	for _, c := range []struct {
		name   string
		event  Event
		result Result
		manual string
		worse  bool
	}{
		{name: "scheduled, as many", event: CutAll, result: running(pools(2, 3), pools(3, 2))},
		{name: "scheduled, one more", event: CutAll, result: running(pools(1, 1), pools(0, 0)), worse: true},
		{name: "random, a burst in one pool", event: Loss(5), result: running(pools(1, 30), pools(0, 0))},
		{name: "random, one more in 12 pools", event: Loss(5), result: running(pools(12, 2), pools(12, 1))},
		{name: "random, one more in 13 pools", event: Loss(5), result: running(pools(13, 2), pools(13, 1)), worse: true},
		{name: "traded", event: CutAll, manual: trade, result: running(pools(20, 6), pools(20, 1))},
		{name: "more than traded", event: CutAll, manual: trade, result: running(pools(20, 7), pools(20, 1)), worse: true},
		{name: "no outage to trade", event: Flapping, manual: trade, result: running(pools(1, 1), pools(0, 0)), worse: true},
		{name: "a lead with running pools", event: CutAll, worse: true, result: Result{
			Ours:    Cost{Running: pools(0, 0), New: pools(1, 1)},
			Redsync: Cost{Running: pools(20, 5), New: pools(0, 0)},
		}},
	} {
		err := c.event.CompareCalls(c.result, c.manual)
		require.Equal(t, c.worse, err != nil, "%s: %v", c.name, err)
	}
}
