package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/redlock/redlock/integration/servers"
	"github.com/redlock/redlock/internal/testkit/scenario"
	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// BenchmarkSemaphore has twice as many pools as permits, with one caller each, on three servers.
// The ceiling is as many plain locks as permits, each shared by two of the pools.
func BenchmarkSemaphore(b *testing.B) {
	const work, turn = 100 * time.Millisecond, 5 * time.Second
	set := servers.Start(b, 3)
	redlocktest.Init(b, set.Clients()...)
	t := newTable("permits", "round-trip time", "locks/s", "plain locks/s", "ratio", "longest wait")
	for _, c := range []struct {
		permits int
		trip    distance
	}{{5, distance{20}}, {30, distance{2}}, {30, distance{20}}} {
		b.Run(fmt.Sprintf("%d,%v", c.permits, c.trip), func(b *testing.B) {
			there, names := far(b, set.URLs(), c.trip), freeResources(1+c.permits)
			var shared, plain []scenario.TakePermit
			for i := range 2 * c.permits {
				p := openPool(b, there)
				shared = append(shared, scenario.PermitOf(p, names[c.permits], redlock.WithPermits(c.permits)))
				plain = append(plain, scenario.PermitOf(p, names[i%c.permits]))
			}
			ceiling := scenario.SharePermits(plain, len(plain), work, turn)
			use := scenario.SharePermits(shared, len(shared), work, turn)
			require.LessOrEqual(b, use.MostHolders, c.permits)
			t.add(c.permits, c.trip.longest(), float64(use.Turns)/turn.Seconds(), float64(ceiling.Turns)/turn.Seconds(),
				versus(float64(use.Turns), float64(ceiling.Turns)), use.LongestWait)
		})
	}
	t.print()
}
