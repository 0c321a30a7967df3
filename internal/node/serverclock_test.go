package node

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestLatestSecond(t *testing.T) {
	// The reading is second 1 000 000, read at minute 1.
	s := clockReading{micros: 1_000_000_000_000, asked: clock.Mono(time.Minute)}
	for name, c := range map[string]struct {
		start, timeout time.Duration
		want           int64
	}{
		"at the reading":         {time.Minute, 250 * time.Millisecond, 1_000_002},
		"on the second":          {time.Minute, time.Second, 1_000_002},
		"later":                  {time.Minute + 10*time.Second, 250 * time.Millisecond, 1_000_012},
		"began before it":        {time.Minute - 100*time.Millisecond, 250 * time.Millisecond, 1_000_002},
		"a node timeout of days": {time.Minute, 48 * time.Hour, 1_172_801},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, c.want, s.latestSecond(clock.Mono(c.start), c.timeout)) })
	}
}

func TestUntilPastASecond(t *testing.T) {
	s := clockReading{micros: 1_000_000_500_000, asked: clock.Mono(time.Minute)}
	require.Equal(t, 500*time.Millisecond, s.untilPast(1_000_000, s.asked))
	require.Equal(t, 2500*time.Millisecond, s.untilPast(1_000_002, s.asked))
	require.Zero(t, s.untilPast(999_999, s.asked))
	require.Zero(t, s.untilPast(1_000_000, s.asked.Add(time.Second)))
	require.Positive(t, s.untilPast(math.MaxInt64/1_000_000-1, s.asked))
}

func TestWhenTheServersClockIsReadAgain(t *testing.T) {
	for name, c := range map[string]struct {
		lastAsked      clock.Mono
		stale, closing bool
		want           clock.Mono
	}{
		"a grant brought the time": {50, false, false, 110},
		"TIME was refused":         {200, false, false, 210},
		"closing":                  {50, false, true, clock.Never},
		"closing, but wrong":       {50, true, true, atOnce},
	} {
		s := serverClock{maxAge: 10, lastAsked: c.lastAsked, stale: c.stale}
		s.note(clockReading{micros: 1, asked: 100}, 100)
		require.Equal(t, c.want, s.due(c.closing), name)
	}
}

func TestASlowReadingNeverPutsTheEstimateFurtherAhead(t *testing.T) {
	const serverAt = 100 * time.Second // its time at our epoch
	for name, c := range map[string]struct{ before, took, want time.Duration }{
		"a prompt reading":          {before: 0, took: 200 * time.Millisecond, want: serverAt + 100*time.Millisecond},
		"a slow first one":          {before: 0, took: 2 * time.Second, want: serverAt - time.Second},
		"it agrees with the last":   {before: serverAt, took: 2 * time.Second, want: serverAt},
		"the clock has gone ahead":  {before: serverAt - time.Minute, took: 2 * time.Second, want: serverAt - time.Second},
		"the clock has fallen back": {before: serverAt + time.Minute, took: 2 * time.Second, want: serverAt + time.Second},
	} {
		s := serverClock{timeout: 250 * time.Millisecond}
		s.atEpoch.Store(c.before.Microseconds())
		s.note(clockReading{micros: (serverAt + c.took/2).Microseconds()}, clock.Mono(c.took))
		require.Equal(t, c.want.Microseconds(), s.atEpoch.Load(), name)
	}
}
