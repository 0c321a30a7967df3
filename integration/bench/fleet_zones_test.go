package bench

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkFleetZones lets 200 pools try one free resource at the same instant, as for a scheduled
// job. Each of three zones has one server, and is 2 ms from the others. It fails on two winners.
func BenchmarkFleetZones(b *testing.B) {
	t := newTable("library", "rounds with one winner", "with none", "p50 of a round")
	defer t.print()
	for _, library := range fleetLibraries(b) {
		b.Run(library, func(b *testing.B) {
			f := setUp{nodes: 3}.start(b).openInZones(b, library, 200)
			f.connect(b, time.Second)
			rounds, won := roundsOr(b, 30), 0
			var took []time.Duration
			for _, resource := range freeResources(rounds) {
				began := time.Now()
				won += f.tryAtOnce(b, resource)
				took = append(took, time.Since(began))
				time.Sleep(100 * time.Millisecond) // the job's next tick
			}
			t.add(library, fmt.Sprint(won, " of ", rounds), rounds-won, quantile(took, 0.5))
		})
	}
}

// openInZones is open with a zone for each server. Neighbours in the fleet are in different zones.
func (s site) openInZones(b testing.TB, library string, n int) (f fleet) {
	distant := far(b, s.urls, distance{2})
	for i := range n {
		view, zone := s, i%s.nodes
		view.urls = slices.Clone(distant)
		view.urls[zone] = s.urls[zone]
		f = append(f, view.open(b, library, 1)...)
	}
	return f
}

// tryAtOnce returns the number of winners. A winner keeps its lock until all calls have returned.
func (f fleet) tryAtOnce(b testing.TB, resource string) (winners int) {
	ctx, cancel := context.WithTimeout(b.Context(), callTimeout)
	defer cancel()
	unlocks := make([]func() error, len(f))
	f.atOnce(func(i int, m member) { unlocks[i], _ = m.try.lock(ctx, resource) })
	for _, unlock := range unlocks {
		if unlock != nil {
			winners++
			_ = unlock() // no other round uses the resource
		}
	}
	require.LessOrEqual(b, winners, 1, "owners of one lock")
	return winners
}
