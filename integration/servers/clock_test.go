package servers

import (
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// ahead returns bounds on how far the server's clock is ahead of this machine's. They are a round
// trip apart.
func ahead(t *testing.T, s *Server) (least, most time.Duration) {
	t.Helper()
	asked := time.Now()
	at, err := s.Client().Time(t.Context()).Result()
	require.NoError(t, err)
	return time.Until(at) - resolution, at.Sub(asked) + resolution
}

const resolution = 5 * time.Millisecond

// requireAhead checks that the server's clock may be ahead by something between least and most.
func requireAhead(t *testing.T, s *Server, least, most time.Duration) {
	t.Helper()
	low, high := ahead(t, s)
	require.LessOrEqual(t, low, most)
	require.GreaterOrEqual(t, high, least)
}

func TestASteppedClockShowsInTimeAndInExpiry(t *testing.T) {
	onEvery(t, 2, func(t *testing.T, set *Set) {
		s, c := set.Server(0), set.Server(0).Client()
		began, offset := time.Now(), time.Duration(0)
		require.NoError(t, c.Set(t.Context(), "k", "v", 10*time.Minute).Err())
		for _, step := range []time.Duration{0, -time.Hour, time.Hour + 5*time.Minute} {
			s.StepClock(step)
			offset += step
			requireAhead(t, s, offset, offset)
			left := c.PTTL(t.Context(), "k").Val()
			require.InDelta(t, 10*time.Minute-offset, left, float64(time.Since(began)+resolution))
		}
		s.StepClock(6 * time.Minute)
		require.Zero(t, c.Exists(t.Context(), "k").Val())
		requireAhead(t, set.Server(1), 0, 0) // the others' clocks are their own

		s.Restart()
		requireAhead(t, s, 11*time.Minute, 11*time.Minute) // it is the machine's clock that was set
	}, WithClock())
}

func TestAFastClockRunsAheadAndStaysThere(t *testing.T) {
	s := Start(t, 1, WithProvider(NeedsProcesses(t)), WithClock()).Server(0)
	c, before := s.Client(), time.Now()
	s.ClockRate(4)
	began := time.Now()
	require.NoError(t, c.Set(t.Context(), "k", "v", 2*time.Second).Err())
	for stored, asked := time.Now(), began; c.Exists(t.Context(), "k").Val() == 1; asked = time.Now() {
		require.Less(t, asked.Sub(stored), time.Second, "keys die by the fast clock")
		time.Sleep(10 * time.Millisecond)
	}
	ran := time.Since(began)
	require.Greater(t, ran, 350*time.Millisecond)
	s.ClockRate(0)
	requireAhead(t, s, 4*ran, 4*time.Since(before))
	least, most := ahead(t, s)
	time.Sleep(100 * time.Millisecond)
	requireAhead(t, s, least, most)
}

func TestAProcessWithoutAClockOfItsOwnCannotBeStepped(t *testing.T) {
	s := Start(t, 1, WithProvider(NeedsProcesses(t))).Server(0)
	require.Contains(t, failure(s, func(s *Server) { s.StepClock(time.Hour) }), "WithClock")
	requireAhead(t, s, 0, 0)
}

func TestAMissingCompilerIsNamed(t *testing.T) {
	t.Setenv("PATH", "")
	require.ErrorContains(t, clockMissing(), "WithClock")
	if runtime.GOOS == "linux" {
		require.ErrorContains(t, clockMissing(), "apt-get install gcc")
	}
}
