//go:build linux

package network

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// OutagePools names the two pools that make calls throughout an outage of servers.
var OutagePools = [2]string{streamPool: "the stream", lonePool: "the lone caller"}

// OutageCost is what an outage of servers has cost. Its arrays have the order of [OutagePools].
type OutageCost struct {
	Calls          map[string]Calls   // of all pools, by the name of the call
	Voted          [2][]time.Duration // when in the outage a sample showed a faulty node with Votes
	DialsPerMinute [2]float64         // during the outage, to the faulty server that got the most
	FirstLock      [2]time.Duration   // from the end of the outage; 0 if no lock came
}

// String has a line for each kind of call and for each pool, each after a line break.
func (c *OutageCost) String() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(c.Calls)) {
		calls := c.Calls[name]
		fmt.Fprintf(&text, "\n%s: %d of %d failed; slowest %.2f s",
			name, calls.Failed, calls.Made, calls.Slowest.Seconds())
	}
	for i, pool := range OutagePools {
		last := slices.Max(append([]time.Duration{0}, c.Voted[i]...))
		fmt.Fprintf(&text, "\n%s: last faulty vote at %.1f s; %.0f dials a minute; first lock after %.2f s",
			pool, last.Seconds(), c.DialsPerMinute[i], c.FirstLock[i].Seconds())
	}
	return text.String()
}
