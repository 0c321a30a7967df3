package voters

import (
	"math"
	"testing"
	"time"

	"github.com/redlock/redlock/internal/clock"
	"github.com/stretchr/testify/require"
)

// reading is a ClockSample taken at the given time of ours, in a round trip of the given width, of
// a clock that is ahead.
func reading(at, width, ahead time.Duration) ClockSample {
	base := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	half := func(d time.Duration) clock.Instant { return clock.At(d) }
	return ClockSample{Micros: base.Add(at + ahead).UnixMicro(), Asked: half(at - width/2), Heard: half(at + width/2)}
}

// provenJump returns the least deviation from a to b if it is proven, or 0.
func provenJump(d clock.Drift, a, b ClockSample) time.Duration {
	for _, dir := range []jumpDirection{ahead, behind} {
		if j := measureJump(d, dir, a, b); j.proven() {
			return j.least * time.Duration(dir)
		}
	}
	return 0
}

func TestJumpIsWhatRateAndRoundTripsDoNotExplain(t *testing.T) {
	d := clock.Drift{Factor: 0.01, Floor: ms(2)} // of a second: 10 ms, 2 ms, and 1 ms of grain
	for name, row := range map[string]struct {
		width time.Duration // of both readings
		ahead time.Duration
		jump  time.Duration
	}{
		"no difference":               {0, 0, 0},
		"within the allowance":        {0, ms(13), 0},
		"beyond it":                   {0, ms(14), ms(14)},
		"behind, within it":           {0, -ms(13), 0},
		"behind, beyond it":           {0, -ms(14), -ms(14)},
		"explained by the round trip": {ms(10), ms(23), 0},
		"not explained by it":         {ms(10), ms(24), ms(14)},
		"an hour":                     {ms(1), time.Hour, time.Hour - ms(1)},
		"an hour, far away":           {ms(240), time.Hour, time.Hour - ms(240)},
	} {
		t.Run(name, func(t *testing.T) {
			j := provenJump(d, reading(0, row.width, 0), reading(time.Second, row.width, row.ahead))
			require.InDelta(t, row.jump, j, float64(ms(1)))
		})
	}
}

func TestATickWidensBothBoundsOfAJump(t *testing.T) {
	d := clock.Drift{Factor: 0.01, Floor: ms(2), Tick: ms(15)}
	for name, row := range map[string]struct{ ahead, jump time.Duration }{
		"explained by the tick":   {ahead: ms(28)},
		"not explained by it":     {ahead: ms(29), jump: ms(14)},
		"behind, explained by it": {ahead: -ms(28)},
		"behind, beyond it":       {ahead: -ms(29), jump: -ms(14)},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := reading(0, 0, 0), reading(time.Second, 0, row.ahead)
			require.Equal(t, row.jump, provenJump(d, a, b))
			require.Equal(t, row.ahead+d.Tick, measureJump(d, ahead, a, b).most)
		})
	}
}

// A clock whose readings are honest is never accused, whatever the round trips and our tick are,
// and within its rate. If it keeps our pace, the measured rate is within its bound.
func FuzzAnHonestClockDoesNotJump(f *testing.F) {
	f.Add(int64(1e9), int64(1e6), int64(2e6), 0.5, 0.5, int64(0))
	f.Add(int64(15e6), int64(1e5), int64(1e5), 0.5, 0.5, int64(15625e3))    // both within one tick
	f.Add(int64(1e5), int64(156e5), int64(1e5), 0.999, 0.0, int64(15625e3)) // a tick between them
	f.Add(int64(1015e6), int64(1e5), int64(1e5), 0.5, 0.5, int64(15625e3))  // long enough for a rate
	f.Fuzz(func(t *testing.T, interval, width1, width2 int64, at1, at2 float64, tick int64) {
		inside := func(v int64, most time.Duration) time.Duration { return time.Duration(v) & (1<<62 - 1) % (most + 1) }
		d := clock.Drift{Factor: 0.01, Floor: ms(2), Tick: inside(tick, ms(100))}
		gap, w1, w2 := inside(interval, time.Hour)+1, inside(width1, time.Minute), inside(width2, time.Minute)
		share := func(x float64) float64 {
			if math.IsNaN(x) || math.IsInf(x, 0) {
				return 0
			}
			return math.Abs(x) - math.Floor(math.Abs(x))
		}
		for _, rate := range []float64{-0.0099, 0, 0.0099} {
			read := func(start, width time.Duration, x float64) ClockSample {
				when := start + time.Duration(share(x)*float64(width))
				return ClockSample{Micros: 1e15 + time.Duration((1+rate)*float64(when)).Microseconds(),
					Asked: clock.At(start.Truncate(d.Tick)), Heard: clock.At((start + width).Truncate(d.Tick))}
			}
			a, b := read(0, w1, at1), read(w1+gap, w2, at2)
			j := provenJump(d, a, b)
			require.Zero(t, j)
			if measured, bound, ok := measureRate(a, b, d.Tick); ok && rate == 0 {
				require.InDelta(t, 0, measured, bound+2e-6) // the server counts microseconds
			}
		}
	})
}

func TestARateNeedsTimeToShow(t *testing.T) {
	_, _, ok := measureRate(reading(0, 0, 0), reading(ms(900), 0, 0), 0)
	require.False(t, ok)
	share, bound, ok := measureRate(reading(0, ms(2), 0), reading(10*time.Second, ms(2), ms(800)), 0)
	require.True(t, ok)
	require.InDelta(t, 0.08, share, 1e-9)
	require.InDelta(t, 0.0002, bound, 1e-9)
}

func TestAWrongRateShowsOnceItsExcessIsARoundTrip(t *testing.T) {
	d := clock.Drift{Factor: 0.01, Floor: ms(2)}
	for width, want := range map[time.Duration]time.Duration{0: 4 * time.Second, ms(20): 29 * time.Second, ms(240): 307 * time.Second} {
		for _, perMille := range []time.Duration{11, -11} {
			var b clockBaselines
			at := time.Duration(0)
			for at < time.Hour && !b.compare(d, reading(at, width, at*perMille/1000)) {
				at += ms(250)
			}
			require.InDelta(t, want.Seconds(), at.Seconds(), 1, width)
		}
	}
}

func TestSlowReadingsDoNotHideAStep(t *testing.T) {
	d := clock.Drift{Factor: 0.01, Floor: ms(2)}
	var b clockBaselines
	require.False(t, b.compare(d, reading(0, ms(1), 0)))
	for at := ms(250); at < 2*time.Second; at += ms(250) {
		require.False(t, b.compare(d, reading(at, ms(200), ms(50))))
	}
	require.True(t, b.compare(d, reading(2*time.Second, ms(1), ms(50))))
	require.Equal(t, ms(49), b.unsettled.least)
	require.Equal(t, ms(51), b.unsettled.most)
}

func TestHistoryIsSmallAndHasAReadingOfEveryAge(t *testing.T) {
	var b clockBaselines
	const now = 2 * historyHorizon
	for at := time.Duration(0); at <= now; at += ms(250) {
		b.last = reading(at, 0, 0)
		b.keep(b.last, ms(250))
	}
	require.Less(t, len(b.history), 64)
	for age := time.Second; age < historyHorizon; age += age / 10 {
		require.GreaterOrEqual(t, now-b.oldest(age).Heard.Mono.SinceEpoch(), age*3/4)
	}
}
