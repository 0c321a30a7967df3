package coarse

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReadingsNeverFallAndLagByLessThanATick(t *testing.T) {
	for _, step := range []time.Duration{1, 100 * time.Microsecond, time.Millisecond, 50 * time.Millisecond} {
		c, last := Clock{Tick: WindowsTick}, time.Duration(0)
		for now := time.Duration(0); now < 1000*step; now += step {
			lag := c.Lag(now)
			require.True(t, 0 <= lag && lag < c.Tick, "a lag of %v", lag)
			require.Equal(t, lag, c.Lag(now), "at the same moment")
			require.GreaterOrEqual(t, now-lag, last)
			last = now - lag
		}
	}
}

func TestAClockThatIsSeldomReadShowsTheLastTick(t *testing.T) {
	c := Clock{Tick: WindowsTick}
	require.Equal(t, WindowsTick-1, c.Lag(WindowsTick-1))
	require.Zero(t, c.Lag(WindowsTick))
	require.Equal(t, time.Millisecond, c.Lag(time.Second+time.Millisecond))
}

func TestASleepUntilADeadlineDoesNotSpin(t *testing.T) {
	const due = time.Second + 1
	c, now := Clock{Tick: WindowsTick}, time.Duration(0)
	for range catchUpAfter + 1 {
		now += max(0, due-(now-c.Lag(now)))
	}
	require.GreaterOrEqual(t, now-c.Lag(now), due)
}
