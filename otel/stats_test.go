package redlockotel

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock"
	"github.com/stretchr/testify/require"
)

func TestAClockIsOnlyAccusedOfWhatIsCertain(t *testing.T) {
	for _, c := range []struct{ rate, bound, want float64 }{
		{0.004, 0.001, 0.003}, {-0.004, 0.001, -0.003}, {0.001, 0.004, 0}, {-0.001, 0.004, 0},
	} {
		got := rate(redlock.NodeStats{Clock: redlock.ClockStats{Rate: c.rate, RateBound: c.bound}})
		require.InDelta(t, c.want, got, 1e-9)
	}
	require.True(t, math.IsNaN(rate(redlock.NodeStats{Clock: redlock.ClockStats{Offset: time.Second}})), "not known yet")
}
