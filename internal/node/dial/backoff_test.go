package dial

import (
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

func TestPausesGrowRandomlyToTwoSeconds(t *testing.T) {
	const least = 50 * time.Millisecond
	b, now := Backoff{Hurry: new(Hurry)}, clock.Mono(time.Hour)
	fail := func(free bool) time.Duration {
		b.Failed(Result{Began: now, Free: free}, least)
		pause := b.Due(now).Sub(now)
		now = now.Add(pause)
		return pause
	}
	require.Less(t, fail(false), 2*least)
	for range 10 {
		fail(false)
	}
	seen := map[time.Duration]bool{}
	for range 20 {
		pause := fail(false)
		require.True(t, time.Second <= pause && pause <= 2*time.Second, pause)
		seen[pause] = true
	}
	require.Greater(t, len(seen), 10)
	require.Equal(t, least, fail(true), "a refused port is exempt")

	b.Hurry.Until(now.Add(time.Second))
	require.Equal(t, 250*time.Millisecond, fail(false), "a renewal is overdue")

	now = now.Add(time.Minute)
	require.Less(t, fail(false), 2*least, "this is another outage")
}

func TestQuickRedialsAreFewAndEndWithTheirWindow(t *testing.T) {
	var b Backoff
	cut := clock.Mono(time.Hour)
	require.False(t, b.Redial(cut, RedialFor), "nothing was cut")
	now, dials := cut, 0
	for b.Cut(now); dials < 100 && b.Redial(now, RedialFor); b.Cut(now) {
		now, dials = b.Due(now), dials+1
	}
	require.Equal(t, RedialFor, now.Sub(cut))
	require.LessOrEqual(t, dials, 9)
}
