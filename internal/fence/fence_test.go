package fence

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func FuzzTextSortsAsNumbers(f *testing.F) {
	f.Add(uint64(9), uint64(10))
	f.Fuzz(func(t *testing.T, a, b uint64) {
		a, b = a%(Max+1), b%(Max+1)
		require.Equal(t, a < b, Text(a) < Text(b))
		require.Equal(t, fmt.Sprintf("%016d", a), Text(a))
	})
}

// What another client computes must be the same for ever: the counters live longer than this
// program.
func TestStripesAreFixed(t *testing.T) {
	require.Equal(t, []string{"800"}, StripesOf([]string{"account:42"}))
	require.Equal(t, []string{"453"}, StripesOf([]string{""}))
}

type fixedClock int64

func (c fixedClock) Micros() int64 { return int64(c) }

func TestOurClockOnlyDecidesBetweenTwoOfTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const unknown, second = 0, 1_000_000
		ours := fixedClock(time.Now().UnixMicro())
		for name, c := range map[string]struct {
			clocks []Clock
			want   fixedClock
		}{
			"one of two is behind": {[]Clock{ours - second, ours, fixedClock(unknown)}, ours},
			"one of two is ahead":  {[]Clock{ours + second, ours, fixedClock(unknown)}, ours},
			"ours is ahead":        {[]Clock{ours - 2*second, ours - second, fixedClock(unknown)}, ours - second},
			"ours is behind":       {[]Clock{ours + 2*second, ours + second, fixedClock(unknown)}, ours + second},
			"three are known":      {[]Clock{ours - 2*second, ours - second, ours}, ours - second},
		} {
			p := Proposer{Clocks: c.clocks}
			require.Equal(t, int64(c.want), p.Time(0).UnixMicro(), name)
		}
	})
}
