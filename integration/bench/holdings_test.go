package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redlock/redlock/internal/survey"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// BenchmarkHoldings lists locks among other keys. The floor is one SCAN of all nodes at once, on new
// connections and with pages of the same size, which reads no lock.
func BenchmarkHoldings(b *testing.B) {
	t := newTable("round-trip time", "other keys", "locks", "pattern", "Holdings", "vs one scan")
	for _, c := range []struct {
		trip         distance
		other, locks int
		pattern      string
	}{{distance{20}, 10_000, 10, "*"}, {distance{20}, 10_000, 10, "account:*"}, {distance{2}, 300_000, 1000, "*"}} {
		b.Run(fmt.Sprint(c.trip, ",", c.other, ",", c.pattern), func(b *testing.B) {
			set := startNodes(b)
			for _, client := range set.Clients() {
				require.NoError(b, client.Eval(b.Context(), "for i = 1, ARGV[1] do redis.call('SET', 'data:' .. i, '') end return 1", nil, c.other).Err())
			}
			holder := openPool(b, set.URLs())
			for _, name := range freeResources(c.locks) {
				l, err := holder.Lock(b.Context(), name)
				require.NoError(b, err)
				defer l.Unlock(b.Context())
			}
			there := far(b, set.URLs(), c.trip)
			p := openPool(b, there)
			took := timeInTurns(b, func() {
				found := 0
				for _, err := range p.Holdings(b.Context(), c.pattern) {
					require.NoError(b, err)
					found++
				}
				require.Equal(b, c.locks, found)
			}, func() { scanAtOnce(b, there) })
			t.add(c.trip.longest(), c.other, c.locks, "`"+c.pattern+"`", took[0], versus(took[0], took[1]))
		})
	}
	t.print()
}

func scanAtOnce(b *testing.B, urls []string) {
	var all errgroup.Group
	for _, u := range urls {
		client := redis.NewClient(&redis.Options{Addr: hostPort(b, u)})
		defer client.Close()
		all.Go(func() error {
			keys := client.Scan(b.Context(), 0, "lock:*", survey.Page).Iterator()
			for range keys.Vals(b.Context()) {
			}
			return keys.Err()
		})
	}
	require.NoError(b, all.Wait())
}

// timeInTurns returns the median time of each variant.
func timeInTurns(b *testing.B, variants ...func()) []time.Duration {
	var measured []func() time.Duration
	for _, run := range variants {
		measured = append(measured, func() time.Duration {
			began := time.Now()
			run()
			return time.Since(began)
		})
	}
	return medians(roundsOr(b, 3), measured...)
}
