package report

import (
	"fmt"
	"io"
	"strconv"
	"testing"
	"time"

	"github.com/redlock/redlock/redlocktest"
	"github.com/stretchr/testify/require"
)

// BenchmarkWrite shows that the time per lock does not grow with the history, whatever its shape.
func BenchmarkWrite(b *testing.B) {
	for _, shape := range []struct {
		name string
		vary func(acquired *redlocktest.Record, ending *redlocktest.Kind)
	}{
		{"one name", func(*redlocktest.Record, *redlocktest.Kind) {}},
		{"a name each", func(r *redlocktest.Record, _ *redlocktest.Kind) { r.Resources = []string{r.Hold} }},
		{"a process each", func(_ *redlocktest.Record, end *redlocktest.Kind) { *end = redlocktest.ClientEnded }},
	} {
		for _, locks := range []int{5_000, 20_000} {
			b.Run(fmt.Sprint(shape.name, "/", locks), func(b *testing.B) {
				h := redlocktest.NewHistory()
				for i := range locks {
					r := redlocktest.Record{At: time.Duration(i+1) * 2 * ms, Kind: redlocktest.Acquired,
						Client: "c", Hold: strconv.Itoa(i), Resources: []string{"k"}}
					ending := redlocktest.Releasing
					shape.vary(&r, &ending)
					h.Add(r)
					r.At, r.Kind = r.At+ms, ending
					h.Add(r)
				}
				for b.Loop() {
					require.NoError(b, Write(io.Discard, h, Options{}))
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*locks), "ns/lock")
			})
		}
	}
}

func TestALockOfManyResourcesTakesFewAllocations(t *testing.T) {
	records := []redlocktest.Record{{Kind: redlocktest.Acquired, Resources: make([]string, 1000)}}
	require.Less(t, testing.AllocsPerRun(1, func() { read(records, nil) }), 100.0)
}

func TestTheEndOfAClientEndsOnlyItsOpenLocks(t *testing.T) {
	s := read([]redlocktest.Record{
		{At: 1, Kind: redlocktest.Acquired, Client: "a", Hold: "released", Resources: []string{"y"}},
		{At: 2, Kind: redlocktest.Releasing, Client: "a", Hold: "released"},
		{At: 3, Kind: redlocktest.Acquired, Client: "a", Hold: "open", Resources: []string{"x"}},
		{At: 4, Kind: redlocktest.Acquired, Client: "b", Hold: "other", Resources: []string{"z"}},
		{At: 5, Kind: redlocktest.ClientEnded, Client: "a"},
		{At: 6, Kind: redlocktest.Acquired, Client: "a", Hold: "restarted", Resources: []string{"y"}},
		{At: 7, Kind: redlocktest.ClientEnded, Client: "a"},
		{At: 8, Kind: redlocktest.Releasing, Client: "b", Hold: "other"},
	}, nil)
	ends := map[string]time.Duration{}
	for _, c := range s.clients {
		for _, h := range c.holds {
			ends[h.token] = h.end
		}
	}
	require.Equal(t, map[string]time.Duration{"released": 2, "open": 5, "restarted": 7, "other": 8}, ends)
	require.Equal(t, []string{"x", "y"}, s.clients[0].resources)
}
